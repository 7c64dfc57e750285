// Shell commands that do what a page cannot. Each works as it is copied, after `fed login`.
import { SITE } from './route';
import { fileName } from './save';

// How a machine reaches the coordinator and gets fed from it.
export interface Reach {
  url: string;
  ca: string | null; // the certificate of a private CA
  hasInstaller: boolean;
}

export const serverUrl = (): string => `${location.origin}${SITE}`;

// As a shell reads it.
export const quoted = (word: string): string => (/^[\w.,=@:/-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`);

const CA_FILE = 'federated-ca.pem';

export const caOption = ({ ca }: Reach): string => (ca ? ` --ca-file ${CA_FILE}` : '');

// The certificate is part of the command, because a download of it could not be verified.
export const saveCaCommand = (ca: string): string => `cat > ${CA_FILE} <<'EOF'\n${ca.trim()}\nEOF`;

export function installCommand(reach: Reach): string {
  const install = reach.ca ? `curl -fsS --cacert ${CA_FILE} ${reach.url}/get/install | sh -s --${caOption(reach)}` : `curl -fsS ${reach.url}/get/install | sh`;
  return `${install}\nexport PATH="$HOME/.local/bin:$PATH"`;
}

// For a coordinator that has no installer. PyPI's PyTorch brings 3 GB of CUDA libraries, which tables never need.
export function installWheelCommand(isTable: boolean): string {
  return [
    'python3.15 -m venv ~/fed && . ~/fed/bin/activate',
    `${isTable ? '' : 'test -e /dev/nvidiactl || '}pip install torch --index-url https://download.pytorch.org/whl/cpu`,
    `pip install "$(ls federated-*.whl)[${isTable ? 'table' : 'recipes'}]"`,
  ].join('\n');
}

// The login keeps the token and the CA for all commands with this --url.
export const setupCommand = (reach: Reach): string =>
  [reach.ca && saveCaCommand(reach.ca), reach.hasInstaller && installCommand(reach), `fed login ${reach.url}${caOption(reach)}`].filter(Boolean).join('\n');

export interface WorkloadKind {
  id: string;
  title: string;
  text: string;
  fields: [label: string, example: string][];
  command: (name: string, values: string[]) => string; // with quoted arguments
}

export const uploadBaseCommand = (name: string, url: string): string =>
  `fed workload upload-base ${quoted(name)} --url ${url}`;

export const WORKLOAD_KINDS: WorkloadKind[] = [
  {
    id: 'table',
    title: 'Tables',
    text: 'Predicts one column from the others. If it holds JSON or free text, a language model learns to write it.'
      + ' The sample stays on your machine, but every invited site sees its column names, ranges and classes. If it has'
      + ' no header, add --columns with the names.',
    fields: [['Sample file', 'sample.csv'], ['Column to predict', 'outcome']],
    command: (name, [sample, target]) => `fed workload create ${name} --like ${sample} --target ${target}`,
  },
  {
    id: 'regression',
    title: 'Odds ratios',
    text: 'Fits a regression with confidence intervals, as if the sites had pooled their rows. For survival, add --time COLUMN. Every invited site sees the sample’s column names, ranges and classes.',
    fields: [['Sample file', 'sample.csv'], ['Outcome column', 'outcome']],
    command: (name, [sample, target]) => `fed workload create ${name} --recipe regression --like ${sample} --target ${target}`,
  },
  {
    id: 'text',
    title: 'Labelled texts',
    text: 'Classifies texts with a pretrained encoder. The sample needs an example of each label.',
    fields: [
      ['Sample file', 'sample.csv'],
      ['Column to predict', 'label'],
      ['Base model', 'sentence-transformers/all-MiniLM-L6-v2'],
    ],
    command: (name, [sample, target, base]) =>
      `fed workload create ${name} --like ${sample} --target ${target} --base ${base}`,
  },
  {
    id: 'image',
    title: 'Images',
    text: 'Classifies images with a pretrained encoder. The sample and each site have a folder for each label.',
    fields: [['Sample folder', 'samples/'], ['Base model', 'facebook/dinov2-small']],
    command: (name, [sample, base]) => `fed workload create ${name} --like ${sample} --base ${base}`,
  },
  {
    id: 'chat',
    title: 'Conversations',
    text: 'Fine-tunes a language model with LoRA. Sites redact identifiers and rare phrases, which is no guarantee.',
    fields: [['Base model', 'ibm-granite/granite-4.0-350m']],
    command: (name, [base]) => `fed workload create ${name} --base ${base}`,
  },
  {
    id: 'own',
    title: 'My own model',
    text: 'Imports the initial weights from a safetensors file. Each site runs your training program.',
    fields: [['Model file', 'model.safetensors']],
    command: (name, [file]) => `fed model import ${name} ${file} --create`,
  },
];

export const createCommand = (kind: WorkloadKind, name: string, values: string[], url: string, more: string[] = []): string =>
  [kind.command(quoted(name), values.map(quoted)), ...more.map(quoted), '--url', url].join(' ');

export interface Use {
  title: string;
  command: string;
}

// The ways to use a version that its recipe supports, the simplest first. The last one needs no Python.
// A PEFT adapter cannot hold the correction that record-level sessions train in a chat model with public examples.
export function usesOf(
  name: string, recipe: string | null, version: number, url: string, mayBeCorrected = false,
): Use[] {
  const [workload, stem, from] = [quoted(name), fileName(name), `--version ${version} --url ${url}`];
  const ask = (title: string, what: string): Use => ({ title, command: `fed ask ${workload} ${what} ${from}` });
  const folder = (title: string, format: string, then = ''): Use => ({ title, command: `fed model export ${workload} ${stem}-${format} --as ${format} ${from}${then}` });
  const inOllama = stem.toLowerCase();
  const tabular = [
    ask('Predict the rows of a file', '--file new.csv'),
    { title: 'Export an SQL function that predicts in PostgreSQL', command: `fed model export ${workload} ${stem}-${version}.sql --as sql ${from}` },
    folder('Export a folder that works offline', 'merged'),
  ];
  const byRecipe: Record<string, Use[]> = {
    table: tabular,
    regression: [ask('Print the coefficients', '--coefficients'), ...tabular],
    text: [ask('Classify the texts of a file', '--file new.csv'), folder('Export for transformers', 'merged')],
    image: [ask('Classify the images of a folder', 'new/'), folder('Export for transformers', 'merged')],
    chat: [
      ask('Ask a question', '"What can you help me with?"'),
      folder('Run it in Ollama', 'ollama', `\nollama create ${inOllama} -f ${stem}-ollama/Modelfile\nollama run ${inOllama}`),
      folder('Export for transformers, vLLM or llama.cpp', 'merged'),
      ...(mayBeCorrected ? [] : [folder('Export the LoRA adapter for PEFT', 'peft')]),
    ],
  };
  return [...(byRecipe[recipe ?? ''] ?? []), { title: 'Export the weights', command: `fed model export ${workload} ${stem}-${version}.safetensors ${from}` }];
}
