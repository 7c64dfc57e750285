// The metrics that Islands report: the mean, or each Island beside it.
import { useState } from 'preact/hooks';
import { account, isIsland } from '../account';
import { getVersion, getWorkload, listIslandMetrics } from '../calls';
import { MetricChart } from '../components/metric-chart';
import { Panel } from '../components/panel';
import { listsAll } from '../counts';
import { curveBasis } from '../evaluation';
import {
  fewerReportsWords, finalEvaluations, islandCurves, metricCurves, metricNames, tellingIslands, withoutMetrics,
  withPublished,
} from '../metrics';
import { SELDOM, useKept, usePoll, useRefreshed } from '../poll';
import { roundsDone } from '../phase';
import { isRecordLevel } from '../record-privacy';
import { headlineMetric } from '../result';
import { useStore } from '../store';
import type { SectionProps } from './section';

const MOST = 10; // more curves cannot be told apart

// The judgement shows the only metric of such a session, with the interval of its noise.
function NoisyAccuracy() {
  return (
    <Panel id="metrics" title="Metrics">
      <div class="no-chart">
        <p class="muted">
          With record-level differential privacy there is no curve: the sites report one accuracy at the end, with noise. The result states it with its interval. Each site sees its exact metrics in “fed status”.
        </p>
      </div>
    </Panel>
  );
}

function usePublishedRound({ kind, workload_id, result_version }: SectionProps['session']): number | undefined {
  const load = async (signal: AbortSignal) =>
    kind === 'training' && result_version !== null ? getVersion(workload_id, result_version, signal) : null;
  return usePoll(`round of ${workload_id} ${result_version}`, load, () => SELDOM).data?.round ?? undefined;
}

function Curves({ session }: SectionProps) {
  const who = useStore(account)!;
  const [isSplit, setSplit] = useState(false);
  const names = metricNames(session.rounds);
  const hosts = names[0] === undefined ? [] : tellingIslands(session.participants, names[0], MOST);
  const { data, refresh } = usePoll(
    `metrics ${session.id} ${isSplit && hosts.join()}`,
    async (signal) => (isSplit && hosts.length > 0 ? listIslandMetrics(session.id, hosts, signal) : null),
    () => SELDOM,
  );
  const { data: workload } = usePoll(`recipe of ${session.id}`, (signal) => getWorkload(session.workload_id, signal), () => SELDOM);
  // A regression holds out no rows, and reports only its loss in every round.
  const isRegression = workload?.training?.recipe === 'regression';
  const evaluatedOn = workload ? `. Evaluation uses ${isRegression ? 'the fitted rows' : 'held-out data'}` : '';
  const published = usePublishedRound(session);
  const rows = useKept(data, isSplit);
  useRefreshed(String(roundsDone(session)), refresh);
  const curvesOf = (name: string) => (isSplit && rows ? islandCurves(session.rounds, [...rows, ...finalEvaluations(session)], hosts, name) : metricCurves(session.rounds, name));
  return (
    <Panel id="metrics" title="Metrics" note={names.length > 0 && `${curveBasis(session.rounds.map((round) => round.evaluation))}${evaluatedOn}`}>
      {names.length === 0 ? (
        <p class="empty no-chart">{withoutMetrics(session, isIsland(who))}</p>
      ) : (
        <MetricChart names={names} initial={isRegression ? 'loss' : (headlineMetric(session) ?? 'accuracy')}
          curvesOf={(name) => withPublished(curvesOf(name), published)}
          noteOf={(name) => (listsAll(session) ? fewerReportsWords(session.participants, name) : '')}>
          {hosts.length > 1 && (
            <label class="turn">
              <input type="checkbox" checked={isSplit} onChange={() => setSplit(!isSplit)} />
              {session.participants.length > MOST ? `Show curves for the ${MOST} Islands furthest from the median` : 'Show a curve for each Island'}
            </label>
          )}
        </MetricChart>
      )}
    </Panel>
  );
}

export function MetricCharts({ session }: SectionProps) {
  const accuracy = isRecordLevel(session.privacy) ? session.rounds.at(-1)?.evaluation.accuracy : undefined;
  return accuracy === undefined ? <Curves session={session} /> : <NoisyAccuracy />;
}
