// The workload's metric over time. A line joins each Cargo to its base, so a rollback shows as a branch.
import { formatMetric, humanize } from '../format';
import { historyOf, type HistoryPoint } from '../history';
import type { Version } from '../types';
import { Time } from './time';

const percent = (share: number): string => `${100 * share}%`;

const pointWords = ({ version, figure }: HistoryPoint): string => `Version ${version.version}: ${figure.with_interval}`;

function Descent({ point, points }: { point: HistoryPoint; points: HistoryPoint[] }) {
  const base = points.find(({ version }) => version.version === point.version.provenance.base_version);
  if (!base) return null;
  return <line class="descent" x1={percent(base.x)} y1={percent(base.y)} x2={percent(point.x)} y2={percent(point.y)} />;
}

function Point({ point }: { point: HistoryPoint }) {
  const { interval, version } = point;
  const x = percent(point.x);
  return (
    <g class={version.current ? 'is-current' : ''}>
      <title>{pointWords(point)}</title>
      {interval && <line class="interval" x1={x} x2={x} y1={percent(interval[0])} y2={percent(interval[1])} />}
      <circle cx={x} cy={percent(point.y)} r={version.current ? 6 : 4} />
    </g>
  );
}

export function HistoryChart({ versions }: { versions: Version[] }) {
  const history = historyOf(versions);
  if (!history) return null;
  const { points, ticks } = history;
  const [first, last] = [points[0]!, points.at(-1)!];
  const { label, goal } = last.figure;
  return (
    <figure class="history">
      <figcaption>
        <strong>{humanize(label)} over time.</strong> {goal === 'max' ? 'Higher' : 'Lower'} is better.{' '}
        <span class="muted">
          {points.some(({ interval }) => interval) && 'Bars are 95% confidence intervals. '}
          {points.some(({ version }) => version.current) && 'The filled point is the current version. '}
          The evaluated rows can differ between versions.
        </span>
      </figcaption>
      <svg role="img" aria-label={`Chart of ${label} over time. ${pointWords(first)}. ${pointWords(last)}.`}>
        {ticks.map(({ value, y }) => (
          <g key={value}>
            <line x2="100%" y1={percent(y)} y2={percent(y)} />
            <text x="-12" y={percent(y)}>{formatMetric(value)}</text>
          </g>
        ))}
        {points.map((point) => <Descent key={point.version.version} point={point} points={points} />)}
        {points.map((point) => <Point key={point.version.version} point={point} />)}
      </svg>
      <p class="muted">
        <Time at={first.version.published_at} />
        <Time at={last.version.published_at} />
      </p>
    </figure>
  );
}
