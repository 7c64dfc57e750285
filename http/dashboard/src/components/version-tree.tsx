// Where the versions of a workload come from, which one is current, and the way back to another.
import { useState } from 'preact/hooks';
import { account, mayDownload, maySteer } from '../account';
import { ifAllowed } from '../api';
import { getWorkload, listPublished, listRollbacks, listTagged, sessionNames } from '../calls';
import { currentFirst, trainingWords } from '../history';
import { lineageOf, originOf, type LineageNode } from '../lineage';
import { SELDOM, useKept, usePoll, useRefreshed } from '../poll';
import { compareVersionsPath, Link, useRemembered, versionPath } from '../route';
import { useStore } from '../store';
import type { BaseOrigin, Rollback, Session, Version } from '../types';
import { Alert } from './alert';
import { BaseOriginNote } from './base-model';
import { Download } from './download';
import { HistoryChart } from './history-chart';
import { Marks } from './marks';
import { More } from './more';
import { Panel } from './panel';
import { RollbackButton, RollbackDialog } from './rollback';
import { SessionLink } from './session-link';
import { Time } from './time';
import { VersionResult } from './verdict';

const STEP = 50;

interface Family {
  versions: Version[];
  owner: string; // of the workload: who started a session of it may be another
  names: Record<string, string>; // of the sessions that made them
  origin: BaseOrigin | undefined;
  rollbacks: Rollback[]; // the newest first
}

async function loadFamily(workloadId: number, limit: number, isJudged: boolean, signal: AbortSignal): Promise<Family> {
  const [published, tagged, workload, rollbacks] = await Promise.all([
    listPublished(workloadId, limit, isJudged, signal),
    listTagged(workloadId, signal),
    getWorkload(workloadId, signal),
    ifAllowed(listRollbacks(workloadId, limit, signal)),
  ]);
  const oldest = published.at(-1)?.version ?? 0;
  const shown = published.length < limit ? tagged : tagged.filter((version) => version.version > oldest);
  const versions = [...published, ...shown];
  const names = await sessionNames(versions.map(({ session_id }) => session_id), signal);
  return { versions, owner: workload?.owner ?? '', names, origin: workload?.training?.base?.origin, rollbacks };
}

interface Shown {
  workload: { id: number; name: string };
  session?: Session; // whose versions are marked, where the rest of its page has their metrics and files
}

interface LineProps extends Shown {
  line: LineageNode[];
  family: Family;
  mayMove: boolean;
  mayFetch: (version: Version) => boolean;
  head: number | null;
  ask: (version: Version) => void;
  marked: number[]; // to be compared
  toggle: (version: number) => void;
}

type RowProps = Omit<LineProps, 'line'> & { node: LineageNode };

const rowId = (version: number): string => `lineage-${version}`;

function Origin({ node, session, family: { names } }: RowProps) {
  const { version } = node;
  const base = version.provenance.base_version;
  const training = trainingWords(version);
  const hasLink = version.session_id !== session?.id && (version.session_id ?? '') in names;
  return (
    <span class="muted lineage-origin">
      {!session && base != null ? `from version ${base}, ` : originOf(node)}
      <Time at={version.published_at ?? version.created_at} />
      {!session && ` by ${version.owner}${training && `, ${training}`}`}
      {hasLink && <> in session <SessionLink id={version.session_id} names={names} /></>}
    </span>
  );
}

function Rollbacks({ node: { version }, family: { rollbacks, versions } }: RowProps) {
  return rollbacks.filter(({ to_version_id }) => to_version_id === version.version_id).map((move) => {
    const left = versions.find(({ version_id }) => version_id === move.from_version_id)?.version;
    const isBack = (move.from_version_id ?? 0) > move.to_version_id;
    return (
      <span key={move.id} class="muted lineage-move">
        {move.moved_by} {isBack ? 'rolled back to it' : 'made it current'}
        {left !== undefined && ` in place of version ${left}`}, <Time at={move.moved_at} />
      </span>
    );
  });
}

function Row(props: RowProps) {
  const { node: { version }, workload, session, mayMove, mayFetch, head, ask, marked, toggle } = props;
  const number = version.version;
  const hasResult = version.judgement != null || version.evaluation_hidden || Object.keys(version.metrics).length > 0;
  const box = { 'aria-label': `Compare version ${number}`, checked: marked.includes(number) };
  return (
    <div class="lineage-row" id={rowId(number)} tabIndex={-1}>
      <div class="lineage-text">
        <span>
          {!session && <input type="checkbox" {...box} onChange={() => toggle(number)} />}
          <strong>
            <Link to={versionPath(workload.id, number)}>Version {number}</Link>
          </strong>
          <Marks version={version} session={session} />
        </span>
        <Origin {...props} />
        <Rollbacks {...props} />
        {!session && (
          <span class="lineage-result small-lines">
            {hasResult && <VersionResult version={version} inHistory />}
          </span>
        )}
      </div>
      <span class="lineage-actions">
        {mayMove && <RollbackButton version={version} head={head} onClick={() => ask(version)} />}
        {!session && mayFetch(version) && version.status === 'ready' && (
          <Download workloadId={workload.id} workload={workload.name} version={number} />
        )}
      </span>
    </div>
  );
}

function Line({ line, ...rest }: LineProps) {
  return (
    <ol class="lineage">
      {line.map((node) => (
        <li key={node.version.version} class={node.version.current ? 'is-current' : ''}>
          <Row node={node} {...rest} />
          {node.branches.map((branch) => (
            <div key={branch[0]!.version.version} role="group" aria-label={`Branch from version ${node.version.version}`}>
              <Line line={branch} {...rest} />
            </div>
          ))}
        </li>
      ))}
    </ol>
  );
}

const asList = (versions: Version[]): LineageNode[] =>
  currentFirst(versions).map((version) => ({ version, cut: false, branches: [] }));

function CompareLink({ workloadId, marked }: { workloadId: number; marked: number[] }) {
  const numbers = [...marked].sort((a, b) => a - b);
  const link = <Link to={compareVersionsPath(workloadId, numbers)}>Compare versions {numbers.join(' and ')}</Link>;
  return <p role="status" class="muted compare">{marked.length === 2 ? link : 'Select two versions to compare.'}</p>;
}

interface Props extends Shown {
  title: string;
  mark?: string; // changes when there may be a new version
}

export function VersionTree({ workload, session, title, mark = '' }: Props) {
  const who = useStore(account);
  const [limit, setLimit] = useState(STEP);
  const [asking, setAsking] = useState<Version | null>(null);
  const [marked, setMarked] = useRemembered<number[]>('versions', []);
  const { data: latest, error, refresh } = usePoll(
    `lineage ${workload.id} ${limit}`,
    (signal) => loadFamily(workload.id, limit, !session, signal),
    () => SELDOM,
  );
  const data = useKept(latest);
  useRefreshed(mark, refresh);
  if (error !== undefined) {
    return (
      <Panel id="lineage" title={title}>
        <Alert error={error} />
      </Panel>
    );
  }
  if (!data || data.versions.length === 0 || !who) return null;

  const head = data.versions.find((version) => version.current)?.version ?? null;
  const toggle = (number: number) =>
    setMarked(marked.includes(number) ? marked.filter((other) => other !== number) : [...marked.slice(-1), number]);
  // The focus returns to the button, which is about to disappear if the version has become current.
  const close = (isDone: boolean) => {
    const row = asking && document.getElementById(rowId(asking.version));
    setAsking(null);
    setTimeout(() => (isDone || document.activeElement === document.body) && row?.focus());
  };

  return (
    <Panel id="lineage" title={title} note={`The history of ${workload.name}. A Cargo is a published version`}>
      <BaseOriginNote origin={data.origin} />
      {!session && <HistoryChart versions={data.versions} />}
      {!session && data.versions.length > 1 && <CompareLink workloadId={workload.id} marked={marked} />}
      {(session ? lineageOf(data.versions) : [asList(data.versions)]).map((line, index) => (
        <Line
          key={index}
          line={line}
          family={data}
          workload={workload}
          {...(session ? { session } : {})}
          mayMove={maySteer(who, data)}
          mayFetch={(version) => mayDownload(who, version, data)}
          head={head}
          ask={setAsking}
          marked={marked}
          toggle={toggle}
        />
      ))}
      <More
        shown={data.versions.filter((version) => version.published_at !== null).length}
        limit={limit}
        isLoading={latest === undefined}
        onMore={() => setLimit(limit + STEP)}
      />
      {asking && <RollbackDialog version={asking} head={head} workload={workload.name} onClose={close} />}
    </Panel>
  );
}
