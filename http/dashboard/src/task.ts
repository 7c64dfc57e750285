// The task that a workload's recipe learns: its columns, its kind of answer and its prompt.
import { formatCount } from './format';
import type { Training } from './types';

interface Column {
  name: string;
  ignore?: string;
  values?: unknown[];
}

const ANSWER_KINDS: Record<string, string> = { json: 'JSON', label: 'a label', text: 'text' };

// A workload stores only the options that its owner gave.
const DEFAULT_MAX_LENGTH: Record<string, number> = { chat: 512, text: 256 };

// A stored workload has a list of columns, or an object of columns by name.
export function columnsOf({ options }: Training): Column[] {
  const columns = options?.columns ?? [];
  const list = Array.isArray(columns)
    ? (columns as Column[])
    : Object.entries(columns as Record<string, object>).map(([name, column]): Column => ({ ...column, name }));
  return list.filter(({ ignore }) => !ignore);
}

// Only tables and declared tasks name their inputs.
export function inputsOf(training: Training): string[] {
  const { inputs, target, time, exposure } = training.options ?? {};
  if (Array.isArray(inputs)) return inputs.map(String);
  return columnsOf(training).map(({ name }) => name).filter((name) => ![target, time, exposure].includes(name));
}

function maxLengthWords({ recipe, base, options }: Training): string {
  // A workload of version 0.3.0 keeps the old name, on which its sites' consent depends.
  const given = options?.max_length ?? options?.longest;
  if (typeof given === 'number') return `${formatCount(given)} tokens`;
  const tokens = base && DEFAULT_MAX_LENGTH[recipe];
  return tokens ? `${formatCount(tokens)} tokens (default)` : '';
}

export function taskFacts(training: Training): [name: string, value: string][] {
  const { target, labels, system, schema } = training.options ?? {};
  const isChat = training.recipe === 'chat';
  const facts: [string, string][] = [
    ['Input columns', inputsOf(training).join(', ') || (isChat ? 'not declared' : '')],
    [isChat ? 'Answer column' : 'Target', typeof target === 'string' ? target : ''],
    ['Kind of answer', ANSWER_KINDS[training.answer?.kind ?? ''] ?? ''],
    ['Schema', isChat && typeof schema === 'string' ? schema : ''],
    ['Labels', Array.isArray(labels) ? labels.join(', ') : ''],
    ['max_length', maxLengthWords(training)],
    ['System message', isChat && target ? String(system || 'none') : ''],
  ];
  return facts.filter(([, value]) => value !== '');
}
