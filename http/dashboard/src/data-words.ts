// How an Island's data fit those of the others: what it says of them, and how the model does on them.
import { directionWords } from './contribution-words';
import { sortMetrics } from './evaluation';
import { formatCount, formatDuration, formatScore, plural } from './format';
import type { Accepted, Measured, Metrics } from './types';

export function declaredWords({ samples, data }: Pick<Accepted, 'samples' | 'data'>): string {
  // An Island may say anything here; this is what `fed join` says.
  const said = (name: string): number => (typeof data?.[name] === 'number' ? data[name] : 0);
  return [
    samples !== null && plural(samples, 'sample'),
    samples === null && said('examples') > 0 && said('left_out') === 0 && plural(said('examples'), 'example'),
    said('left_out') > 0 && `${formatCount(said('left_out'))} of ${plural(said('examples'), 'example')} skipped`,
    said('seconds_a_round') > 0 && `${formatDuration(said('seconds_a_round'))} per round`,
  ]
    .filter(Boolean)
    .join(', ');
}

const examples = ({ num_examples: count }: Metrics): string | null => (count ? plural(count, 'example') : null);

export function measuredWords({ evaluation, mean, cosine, noisy }: Measured): string {
  const name = sortMetrics(Object.keys(evaluation ?? {})).find((metric) => mean[metric] !== undefined);
  return [
    name !== undefined && !noisy && `${name} ${formatScore(evaluation![name]!)} on its ${examples(evaluation!) ?? 'data'}, ${formatScore(mean[name]!)} across all Islands${mean.num_examples ? ` (${examples(mean)})` : ''}`,
    cosine !== null && `update direction: ${directionWords(cosine)}`,
  ]
    .filter(Boolean)
    .join('; ');
}
