// Settings to begin with, by what a session is for. They are filled in as if somebody had typed them.
// A typed value overrides the workload's own and the automatic one, so no purpose sets how the Islands train.
import { startsOfGroup } from './config-groups';
import type { Texts } from './start-request';

export interface Purpose {
  id: string;
  title: string;
  text: string;
  fields: string[]; // the keys that the form shows outside "All settings"
  on: string[]; // groups of the start form
  texts: Texts;
}

export const PURPOSES: Purpose[] = [
  { id: 'usual', title: 'General', text: 'Uses the defaults of the workload and the coordinator.', fields: ['local_epochs', 'learning_rate', 'batch_size'], on: [], texts: {} },
  {
    id: 'sensitive',
    title: 'Few sites, sensitive data',
    text: 'With secure aggregation, the coordinator sees only sums.',
    fields: ['min_participants', 'local_epochs', 'round_timeout'],
    on: ['mask'],
    texts: startsOfGroup('mask'),
  },
  {
    id: 'devices',
    title: 'Many devices',
    text: 'Each round samples the devices that are online. Updates are compressed.',
    fields: ['participation_fraction', 'grace', 'local_epochs'],
    on: ['islands', 'traffic'],
    texts: { ...startsOfGroup('traffic'), intermittent: 'true', participation_fraction: '0.1', min_updates: '3', grace: '60', update_encoding: 'int8' },
  },
];

// A regression needs all its sites in every round. A chosen purpose stays visible, because its settings are filled in.
export const purposesFor = (recipe: string | undefined, chosen: string): Purpose[] =>
  PURPOSES.filter(({ id }) => id === chosen || id !== 'devices' || recipe !== 'regression');

interface Filled {
  texts: Texts;
  on: ReadonlySet<string>;
}

// Settings from a file or an earlier session: "General" would hide that they use secure aggregation or devices.
export function purposeOf({ texts, on }: Filled): string {
  if (texts.intermittent === 'true') return 'devices';
  return on.has('mask') ? 'sensitive' : 'usual';
}

// What the purpose before has filled in goes, unless somebody has changed it.
export function fillFor(next: Purpose, before: Purpose | undefined, { texts, on }: Filled): Filled {
  const own = Object.fromEntries(Object.entries(texts).filter(([key, text]) => text.trim() !== '' && text !== before?.texts[key]));
  return { texts: { ...next.texts, ...own }, on: new Set([...[...on].filter((id) => !before?.on.includes(id)), ...next.on]) };
}
