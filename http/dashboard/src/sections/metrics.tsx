// A chart for each metric that Islands report: the mean, or each Island beside it.
import { useState } from 'preact/hooks';
import { listIslandMetrics } from '../calls';
import { Chart } from '../components/chart';
import { MetricWords } from '../components/metric-words';
import { Panel } from '../components/panel';
import { finalEvaluations, islandCurves, metricCurves, metricNames, tellingIslands, withoutMetrics } from '../metrics';
import { SELDOM, useKept, usePoll, useRefreshed } from '../poll';
import { roundsDone } from '../phase';
import type { SectionProps } from './section';

const MOST = 10; // more curves cannot be told apart

export function MetricCharts({ session }: SectionProps) {
  const [isSplit, setSplit] = useState(false);
  const names = metricNames(session.rounds);
  const newest = session.rounds.findLast((round) => Object.keys(round.evaluation).length > 0);
  const hosts = names[0] === undefined ? [] : tellingIslands(session.participants, names[0], MOST);
  const { data, refresh } = usePoll(
    `metrics ${session.id} ${isSplit && hosts.join()}`,
    async (signal) => (isSplit && hosts.length > 0 ? listIslandMetrics(session.id, hosts, signal) : null),
    () => SELDOM,
  );
  const rows = useKept(data, isSplit);
  useRefreshed(String(roundsDone(session)), refresh);
  return (
    <Panel id="metrics" title="Metrics" note="Weighted means across Islands. Evaluation uses held-out data">
      {newest?.evaluation.num_examples !== undefined && (
        <p>
          After round {newest.kind === 'train' ? newest.round - 1 : newest.round}: <MetricWords metrics={newest.evaluation} most={4} />
        </p>
      )}
      {names.length === 0 && <p class="empty">{withoutMetrics(session)}</p>}
      {hosts.length > 1 && (
        <label class="turn">
          <input type="checkbox" checked={isSplit} onChange={() => setSplit(!isSplit)} />
          {session.participants.length > MOST ? `Show curves for the ${MOST} Islands furthest from the median` : 'Show a curve for each Island'}
        </label>
      )}
      <div class="charts">
        {names.map((name) => (
          <Chart key={name} name={name} data={isSplit && rows ? islandCurves(session.rounds, [...rows, ...finalEvaluations(session)], hosts, name) : metricCurves(session.rounds, name)} />
        ))}
      </div>
    </Panel>
  );
}
