// Whose session it is, and when it ran.
import { Fact } from '../components/fact';
import { Panel } from '../components/panel';
import { Time } from '../components/time';
import { roundsText, versionsText } from '../phase';
import { Link, workloadPath } from '../route';
import type { SectionProps } from './section';

export function Details({ session }: SectionProps) {
  return (
    <Panel id="details" title="Details">
      <dl class="config">
        <Fact name="Workload" value={<Link to={workloadPath(session.workload_id)}>{session.workload}</Link>} />
        <Fact name="Model versions" value={versionsText(session)} />
        <Fact name="Progress" value={roundsText(session)} />
        <Fact name="Owner" value={session.owner} />
        <Fact name="Created" value={<Time at={session.created_at} />} />
        <Fact name="Started" value={<Time at={session.started_at} />} />
        <Fact name="Ended" value={<Time at={session.finished_at} />} />
      </dl>
    </Panel>
  );
}
