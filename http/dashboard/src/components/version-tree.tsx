// Where the versions of a workload come from, which one is current, and the way back to another.
import { useState } from 'preact/hooks';
import { account, mayDownload, maySteer } from '../account';
import { announce } from '../announce';
import { getWorkload, listPublished, listTagged, rollBack, sessionNames } from '../calls';
import { currentFirst } from '../history';
import { lineageOf, originOf, type LineageNode } from '../lineage';
import { retryNow, SELDOM, useKept, usePoll, useRefreshed } from '../poll';
import { Link, versionPath } from '../route';
import { useStore } from '../store';
import type { BaseOrigin, Session, Version } from '../types';
import { ActionDialog } from './action-dialog';
import { Alert } from './alert';
import { BaseOriginNote } from './base-model';
import { Download } from './download';
import { HistoryChart } from './history-chart';
import { Marks } from './marks';
import { More } from './more';
import { Panel } from './panel';
import { SessionLink } from './session-link';
import { Time } from './time';
import { VersionResult } from './verdict';

const STEP = 50;

interface Family {
  versions: Version[];
  owner: string; // of the workload: who started a session of it may be another
  names: Record<string, string>; // of the sessions that made them
  origin: BaseOrigin | undefined;
}

async function loadFamily(workloadId: number, limit: number, isJudged: boolean, signal: AbortSignal): Promise<Family> {
  const [published, tagged, workload] = await Promise.all([
    listPublished(workloadId, limit, isJudged, signal),
    listTagged(workloadId, signal),
    getWorkload(workloadId, signal),
  ]);
  const oldest = published.at(-1)?.version ?? 0;
  const shown = published.length < limit ? tagged : tagged.filter((version) => version.version > oldest);
  const versions = [...published, ...shown];
  const names = await sessionNames(versions.map(({ session_id }) => session_id), signal);
  return { versions, owner: workload?.owner ?? '', names, origin: workload?.training?.base?.origin };
}

interface Shown {
  workload: { id: number; name: string };
  session?: Session; // whose versions are marked, where the rest of its page has their metrics and files
}

interface LineProps extends Shown {
  line: LineageNode[];
  names: Family['names'];
  mayMove: (version: Version) => boolean;
  mayFetch: (version: Version) => boolean;
  head: number | undefined;
  ask: (version: Version) => void;
}

const rowId = (version: number): string => `lineage-${version}`;

function Row({ node, workload, session, names, mayMove, mayFetch, head, ask }: Omit<LineProps, 'line'> & { node: LineageNode }) {
  const { version } = node;
  const base = version.provenance.base_version;
  const later = head !== undefined && version.version > head;
  return (
    <div class="lineage-row" id={rowId(version.version)} tabIndex={-1}>
      <span>
        <strong>
          <Link to={versionPath(workload.id, version.version)}>Version {version.version}</Link>
        </strong>
        <Marks version={version} session={session} />
      </span>
      <span class="muted lineage-origin">
        {!session && base != null ? `from version ${base}, ` : originOf(node)}
        <Time at={version.published_at ?? version.created_at} />
        {version.session_id !== session?.id && (
          <>
            {' '}
            <SessionLink id={version.session_id} names={names} />
          </>
        )}
      </span>
      {!session && (
        <span class="small-lines">
          <VersionResult version={version} inHistory />
        </span>
      )}
      <span class="lineage-actions">
        {mayMove(version) && (
          <button type="button" class="button small" onClick={() => ask(version)}>
            {later ? 'Make current' : 'Roll back'}
            <span class="visually-hidden">{later ? ` (version ${version.version})` : ` to version ${version.version}`}</span>
          </button>
        )}
        {!session && mayFetch(version) && version.status === 'ready' && <Download workloadId={workload.id} workload={workload.name} version={version.version} />}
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

const canBeCurrent = (version: Version): boolean => !version.current && version.status === 'ready' && version.published_at !== null;

interface Props extends Shown {
  title: string;
  mark?: string; // changes when there may be a new version
}

export function VersionTree({ workload, session, title, mark = '' }: Props) {
  const who = useStore(account);
  const [limit, setLimit] = useState(STEP);
  const [asking, setAsking] = useState<Version | null>(null);
  const { data: latest, error, put, refresh } = usePoll(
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

  const head = data.versions.find((version) => version.current)?.version;
  const run = async () => {
    const target = asking!;
    await rollBack(workload.id, target.version);
    put({ ...data, versions: data.versions.map((version) => ({ ...version, current: version.version === target.version })) });
    announce([`Version ${target.version} is now the current version.`]);
    retryNow(); // others on the page say what is current, too
  };
  // The button is gone when the version has become current.
  const close = () => {
    const row = asking && document.getElementById(rowId(asking.version));
    setAsking(null);
    setTimeout(() => document.activeElement === document.body && row?.focus());
  };

  return (
    <Panel id="lineage" title={title} note={`The history of ${workload.name}. A Cargo is a published version`}>
      <BaseOriginNote origin={data.origin} />
      {!session && <HistoryChart versions={data.versions} />}
      {(session ? lineageOf(data.versions) : [asList(data.versions)]).map((line, index) => (
        <Line
          key={index}
          line={line}
          names={data.names}
          workload={workload}
          {...(session ? { session } : {})}
          mayMove={(version) => maySteer(who, data) && canBeCurrent(version)}
          mayFetch={(version) => mayDownload(who, version, data)}
          head={head}
          ask={setAsking}
        />
      ))}
      <More
        shown={data.versions.filter((version) => version.published_at !== null).length}
        limit={limit}
        isLoading={latest === undefined}
        onMore={() => setLimit(limit + STEP)}
      />
      {asking && (
        <ActionDialog
          title={`Make version ${asking.version} current?`}
          confirm={`Make version ${asking.version} current`}
          dismiss={head === undefined ? 'Back' : `Keep version ${head}`}
          run={run}
          onClose={close}
        >
          The next session of {workload.name} will start from version {asking.version}
          {head !== undefined && ` instead of version ${head}`}. Running sessions continue, but their results replace
          it only if they were set to always become current. You can undo this.
        </ActionDialog>
      )}
    </Panel>
  );
}
