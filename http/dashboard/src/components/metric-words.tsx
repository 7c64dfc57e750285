// Some metrics in a line, loss and accuracy first, and the number of examples that they rest on.
import { countWords, namesOf, intervalWords, metricName } from '../evaluation';
import { formatScore } from '../format';
import type { Interval, Metrics } from '../types';

interface Props {
  metrics: Metrics | null | undefined;
  interval?: Interval | undefined; // of the accuracy
  most: number;
  isNoisy: boolean; // with record-level privacy: only the judgement shows such a figure, with its interval
  leading?: string | undefined; // the metric to show first
}

export function MetricWords({ metrics, interval, most, isNoisy, leading }: Props) {
  if (!metrics || isNoisy) return null;
  const count = countWords(metrics);
  return (
    <>
      {namesOf(metrics)
        .sort((a, b) => Number(b === leading) - Number(a === leading))
        .slice(0, most)
        .map((name) => (
          <span key={name} class="metric">
            {metricName(name)} <strong>{formatScore(metrics[name]!)}</strong>
            {intervalWords(interval, name)}
          </span>
        ))}
      {count && <span class="metric muted">{count}</span>}
    </>
  );
}
