// The model versions that this session made and whose weights are there, with download.
import { useState } from 'preact/hooks';
import { account, mayDownload } from '../account';
import { listVersions, workloadOwner } from '../calls';
import { Download } from '../components/download';
import { Marks } from '../components/marks';
import { More } from '../components/more';
import { Panel } from '../components/panel';
import { Time } from '../components/time';
import { VersionResult } from '../components/verdict';
import { roundsDone } from '../phase';
import { SELDOM, useKept, usePoll, useRefreshed } from '../poll';
import { useStore } from '../store';
import { isActive, isPart, type Session, type Version } from '../types';
import type { SectionProps } from './section';

const STEP = 8;

interface RowProps {
  version: Version;
  session: Session;
  files: Version[]; // those that may be downloaded
}

function Row({ version, session, files }: RowProps) {
  return (
    <tr>
      <th scope="row">
        {version.version}
        <Marks version={version} session={session} />
      </th>
      <td class="cell-time optional">
        <Time at={version.published_at ?? version.created_at} />
      </td>
      <td class="optional">
        <VersionResult version={version} />
      </td>
      {files.length > 0 && (
        <td class="end">
          {files.includes(version) && <Download workloadId={session.workload_id} workload={session.workload} version={version.version} />}
        </td>
      )}
    </tr>
  );
}

export function Versions({ session }: SectionProps) {
  const who = useStore(account);
  const [limit, setLimit] = useState(STEP);
  const { data: latest, refresh } = usePoll(
    `versions ${session.id} ${limit}`,
    async (signal) => {
      const [versions, owner = ''] = await Promise.all([listVersions(session.id, limit, signal), workloadOwner(session.workload_id, signal)]);
      return { versions, owner };
    },
    () => SELDOM,
  );
  const data = useKept(latest);
  useRefreshed(`${session.status} ${roundsDone(session)}`, refresh);
  if (!data || data.versions.length === 0 || !who || isPart(session)) return null;

  const { versions } = data;
  const files = versions.filter((version) => mayDownload(who, version, data));
  return (
    <Panel id="versions" title="Model versions" note={`Made by this session${isActive(session) ? '. Each round adds a version' : ''}`}>
      <table class="list">
        <caption class="visually-hidden">Versions of this session, the result first</caption>
        <thead>
          <tr>
            <th scope="col">Version</th>
            <th scope="col" class="optional">
              Created
            </th>
            <th scope="col" class="optional">
              Evaluation
            </th>
            {files.length > 0 && (
              <th scope="col" class="end">
                File
              </th>
            )}
          </tr>
        </thead>
        <tbody>
          {versions.map((version) => (
            <Row key={version.version_id} version={version} session={session} files={files} />
          ))}
        </tbody>
      </table>
      <More shown={versions.length} limit={limit} isLoading={latest === undefined} onMore={() => setLimit(limit + 2 * STEP)} />
    </Panel>
  );
}
