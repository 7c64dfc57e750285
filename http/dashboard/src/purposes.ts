// Settings to begin with, by what a session is for. They are filled in as if somebody had typed them.
import { startsOfGroup } from './config-groups';
import type { Texts } from './start-request';

export interface Purpose {
  id: string;
  title: string;
  text: string;
  on: string[]; // groups of the start form
  texts: Texts;
}

export const PURPOSES: Purpose[] = [
  { id: 'usual', title: 'General', text: 'Uses the coordinator’s defaults.', on: [], texts: {} },
  {
    id: 'sensitive',
    title: 'Few sites, sensitive data',
    text: 'Suitable for hospitals and similar sites. With secure aggregation, the coordinator sees only the sum of the updates and the mean loss and accuracy.',
    on: ['mask'],
    texts: startsOfGroup('mask'),
  },
  {
    id: 'devices',
    title: 'Many devices',
    text: 'Samples 10% of the devices in each round, limits the wait for stragglers and compresses updates.',
    on: ['islands', 'traffic'],
    texts: { ...startsOfGroup('traffic'), participation_fraction: '0.1', grace: '60', update_encoding: 'int8' },
  },
  {
    id: 'language',
    title: 'Large language model',
    text: 'Uses the low learning rate and small batches typical for LoRA, and halves network traffic.',
    on: ['traffic'],
    texts: { ...startsOfGroup('traffic'), learning_rate: '0.0002', batch_size: '4' },
  },
];

interface Filled {
  texts: Texts;
  on: ReadonlySet<string>;
}

// What the purpose before has filled in goes, unless somebody has changed it.
export function fillFor(next: Purpose, before: Purpose | undefined, { texts, on }: Filled): Filled {
  const own = Object.fromEntries(Object.entries(texts).filter(([key, text]) => text.trim() !== '' && text !== before?.texts[key]));
  return { texts: { ...next.texts, ...own }, on: new Set([...[...on].filter((id) => !before?.on.includes(id)), ...next.on]) };
}
