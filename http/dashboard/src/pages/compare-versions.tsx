// Versions of one workload side by side: their verdicts, their figures, and how they were trained.
import type { ComponentChildren } from 'preact';
import { getProvenance, getVersion, getWorkload } from '../calls';
import { sitesWarning } from '../comparability';
import { Alert } from '../components/alert';
import { Marks } from '../components/marks';
import { MetricWords } from '../components/metric-words';
import { hiddenWords } from '../components/model-card';
import { NotFound } from '../components/not-found';
import { PageTitle } from '../components/page-title';
import { Panel } from '../components/panel';
import { Time } from '../components/time';
import { BriefVerdict } from '../components/verdict';
import { someNames } from '../format';
import { trainingWords } from '../history';
import { SELDOM, usePoll } from '../poll';
import { hasNoisyMetrics } from '../record-privacy';
import { protectionWords } from '../result';
import { comparePath, Link, sessionPath, versionPath, workloadPath, workloadsPath } from '../route';
import type { Provenance, Version } from '../types';

interface Compared {
  version: Version;
  facts: Provenance;
}

async function loadVersion(workloadId: number, number: number, signal: AbortSignal): Promise<Compared[]> {
  const version = await getVersion(workloadId, number, signal);
  return version ? [{ version, facts: await getProvenance(version.version_id, signal) }] : [];
}

async function load(workloadId: number, numbers: number[], signal: AbortSignal) {
  const versions = await Promise.all(numbers.map((number) => loadVersion(workloadId, number, signal)));
  return { workload: await getWorkload(workloadId, signal), versions: versions.flat() };
}

function evaluationOf({ version, facts }: Compared): ComponentChildren {
  if (hasNoisyMetrics(version)) return version.evaluation_hidden && !facts.judgement ? 'hidden' : 'noisy: see the result';
  if (Object.keys(version.metrics).length === 0) return facts.metrics_hidden ? hiddenWords(version) : 'none';
  return <MetricWords metrics={version.metrics} interval={facts.accuracy_interval} most={4} isNoisy={false} />;
}

function protectionOf({ facts: { privacy, guarantee, secure_aggregation } }: Compared): string {
  if (secure_aggregation === null && !privacy) return 'without differential privacy';
  return protectionWords(privacy && { ...privacy, guarantee }, secure_aggregation === true);
}

function sessionOf({ facts: { training } }: Compared): ComponentChildren {
  if (training?.session) return <Link to={sessionPath(training.session.id)}>{training.session.name}</Link>;
  return training?.session === null ? 'deleted' : 'hidden';
}

type Fact = (compared: Compared) => ComponentChildren;

const ifTrained = (fact: Fact): Fact => (compared) => (compared.facts.imported ? '–' : fact(compared));

function resultOf({ version, facts: { judgement } }: Compared): ComponentChildren {
  if (judgement) return <BriefVerdict judgement={judgement} inHistory />;
  return version.evaluation_hidden ? 'hidden' : '–';
}

const FACTS: [name: string, fact: Fact][] = [
  ['Result', resultOf],
  ['Evaluation', evaluationOf],
  ['Started from', ifTrained(({ version }) => `version ${version.provenance.base_version}`)],
  ['Training', ({ version }) => trainingWords(version) || 'imported'],
  ['Participants', ifTrained(({ facts }) => someNames(facts.training?.sites ?? [], 8) || 'hidden')],
  ['Protection', ifTrained(protectionOf)],
  ['Session', ifTrained(sessionOf)],
  ['Creator', ({ version }) => version.owner],
  ['Created', ({ version }) => <Time at={version.published_at ?? version.created_at} />],
];

function Table({ versions }: { versions: Compared[] }) {
  return (
    <div class="scrolls" tabIndex={0} role="region" aria-label="Versions as a table">
      <table class="list compared-versions">
        <thead>
          <tr>
            <td />
            {versions.map(({ version }) => (
              <th key={version.version} scope="col">
                <Link to={versionPath(version.workload_id, version.version)}>Version {version.version}</Link>
                <Marks version={version} />
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {FACTS.map(([name, fact]) => (
            <tr key={name}>
              <th scope="row">{name}</th>
              {versions.map((compared) => <td key={compared.version.version}>{fact(compared)}</td>)}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

function Differences({ workload, versions }: { workload: string; versions: Compared[] }) {
  const sessions = [...new Set(versions.flatMap(({ facts }) => facts.training?.session?.id ?? []))];
  const evaluations = versions.flatMap(({ facts }) => facts.evaluations.filter(({ original }) => original));
  const evaluated = evaluations.map(({ islands }) => ({ workload, islands: islands ?? undefined }));
  const warning = sitesWarning(evaluated, 'versions');
  return (
    <Panel id="differences" title="Differences" note="Each version was evaluated on the rows that the sites had then">
      <Table versions={versions} />
      {warning && <p class="note below">{warning}</p>}
      {sessions.length > 1 && (
        <p class="below"><Link to={comparePath(sessions)}>Compare the curves and settings of their sessions</Link></p>
      )}
    </Panel>
  );
}

export function CompareVersions({ workloadId, numbers }: { workloadId: number; numbers: number[] }) {
  const key = `versions ${workloadId} ${numbers.join()}`;
  const { data, error } = usePoll(key, (signal) => load(workloadId, numbers, signal), () => SELDOM);
  return (
    <>
      <p class="crumb">
        <Link to={workloadsPath}>Workloads</Link>
        {data?.workload && <Link to={workloadPath(workloadId)}>{data.workload.name}</Link>}
      </p>
      <div class="page-head">
        <PageTitle>Compare versions</PageTitle>
      </div>
      <Alert error={error} />
      {!data && !error && <p class="loading">Loading …</p>}
      {data && <NotFound count={numbers.length - data.versions.length} noun="model version" />}
      {data?.workload && data.versions.length > 0 && (
        <div class="main-column comparison">
          <Differences workload={data.workload.name} versions={data.versions} />
        </div>
      )}
    </>
  );
}
