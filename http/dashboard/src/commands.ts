// What one types to do the same without this page.
import { SITE } from './route';
import { fileName } from './save';

export const serverUrl = (): string => `${location.origin}${SITE}`;

// As a shell reads it.
const quoted = (word: string): string => (/^[\w.@:/-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`);

export const importCommand = (workload: string): string => `fed model import ${quoted(workload)} model.safetensors --create \\\n  --url ${serverUrl()} --token-file my.token`;

// The formats of `fed model export`. Without one it writes the trained tensors as they are stored.
export const EXPORT_FORMATS: Record<string, string> = {
  '': 'safetensors file, for PyTorch and others',
  ollama: 'Ollama',
  merged: 'Merged model, for transformers, vLLM or llama.cpp',
  peft: 'LoRA adapter, for PEFT or vLLM',
};

export function exportCommand(workload: string, version: number, format: string): string {
  const what = format === '' ? 'model.safetensors' : `${fileName(workload)}-${format} --as ${format}`;
  return `fed model export ${quoted(workload)} ${what} --version ${version} \\\n  --url ${serverUrl()} --token-file my.token`;
}

export const createCommand = (): string =>
  `fed workload create support --recipe chat --base HuggingFaceTB/SmolLM2-135M-Instruct \\\n  --url ${serverUrl()} --token-file my.token`;

// For a site with data and no program. The address is the one that the server gives, as this page may have been opened by
// another name of it.
export const joinCommand = (url = serverUrl()): string => `fed join ${url.replace(/^https:\/\//, '')} my-data.csv`;

export const enrollCommand = (hostId: string, url = serverUrl()): string => `fed island enroll --url ${url} --invite - --token-file ${hostId}.token`;
