// The versions that contain updates from sites that no longer take part, and the newest one that does not.
import { get } from '../api';
import { listWords, someNames } from '../format';
import { SELDOM, usePoll, useRefreshed } from '../poll';
import { Link, SITE, versionPath } from '../route';
import { Alert } from './alert';
import { Notice } from './notice';
import { Panel } from './panel';

interface DepartedSite {
  text: string;
  statuses: string[];
  versions: number[]; // newest first
}

interface Departures {
  sites: DepartedSite[];
  unknown: number[];
  newest_without: number | null;
  initial_import: number | null;
}

const TITLE = 'Departed sites';
const MOST_VERSIONS = 12;

function Versions({ numbers }: { numbers: number[] }) {
  const all = numbers.map(String);
  if (all.length <= MOST_VERSIONS + 1) return <>{listWords(all)}</>;
  return (
    <details>
      <summary>{someNames(all, MOST_VERSIONS)}</summary>
      {listWords(all.slice(MOST_VERSIONS))}
    </details>
  );
}

function Remedy({ workloadId, departures }: { workloadId: number; departures: Departures }) {
  const { newest_without: newest, initial_import: initial } = departures;
  const link = (version: number) => <Link to={versionPath(workloadId, version)}>version {version}</Link>;
  if (newest !== null) return <p>The newest version with weights and without their updates is {link(newest)}.</p>;
  return (
    <p>
      No trained version with weights is known to be without their updates.
      {initial !== null && <> You can train again from {link(initial)}, which was imported before any session.</>}
    </p>
  );
}

function SiteTable({ departures: { sites, unknown } }: { departures: Departures }) {
  return (
    <table class="list">
      <thead>
        <tr>
          <th scope="col">Site</th>
          <th scope="col">Status</th>
          <th scope="col">In versions</th>
        </tr>
      </thead>
      <tbody>
        {sites.map(({ text, statuses, versions }) => (
          <tr key={text}>
            <th scope="row">{text}</th>
            <td>{statuses.join(', ')}</td>
            <td><Versions numbers={versions} /></td>
          </tr>
        ))}
        {unknown.length > 0 && (
          <tr>
            <th scope="row">Unknown</th>
            <td>the model card says why</td>
            <td><Versions numbers={unknown} /></td>
          </tr>
        )}
      </tbody>
    </table>
  );
}

function Untraced({ versions }: { versions: number[] }) {
  if (versions.length === 0) return null;
  return (
    <p class="note">
      No site is known to have left, but these versions cannot be traced to all their sites:{' '}
      {someNames(versions.map(String), MOST_VERSIONS)}. Their model cards say why.
    </p>
  );
}

interface Props {
  workloadId: number;
  current: number | undefined;
  isOwner: boolean;
}

export function DepartedSites({ workloadId, current, isOwner }: Props) {
  const { data, error, refresh } = usePoll(
    `departures ${workloadId}`,
    (signal) => get<Departures>('/rpc/departures', { query: { workload_id: workloadId }, signal }),
    () => 10 * SELDOM, // for a fleet, the answer takes seconds
  );
  useRefreshed(String(current), refresh);
  if (error !== undefined) return <Panel id="departed" title={TITLE}><Alert error={error} /></Panel>;
  if (!data) return null;
  // Other creators may not know the sites of any version but their own.
  if (data.sites.length === 0) return isOwner ? <Untraced versions={data.unknown} /> : null;
  const inCurrent = data.sites.filter(({ versions }) => versions.some((version) => version === current));
  return (
    <Panel id="departed" title={TITLE} note="A version contains the updates of all its ancestors">
      {inCurrent.length > 0 && (
        <Notice>
          The current version, {current}, contains updates from {someNames(inCurrent.map(({ text }) => text))}.
        </Notice>
      )}
      <div class="summary">
        <Remedy workloadId={workloadId} departures={data} />
        <SiteTable departures={data} />
        <p class="note">
          Copies at sites and exported files are not recalled. The data behind imported weights are unknown. See{' '}
          <a href={`${SITE}/training/manual/examples/retraining.html#a-site-withdraws`}>what to do when a site withdraws</a>.
        </p>
      </div>
    </Panel>
  );
}
