// The foot of a session's summary: its protections, its other parts, and after its end what to run next.
import { account, mayCreate } from '../account';
import { Command } from '../components/command';
import { FedSetup } from '../components/fed-setup';
import { protectionWords } from '../result';
import { Link, sessionPath } from '../route';
import { useServerUrl } from '../server-url';
import { useStore } from '../store';
import { isActive, type NextStep } from '../types';
import type { SectionProps } from './section';

function Parts({ session: { continues, continued_by, base_version, outcome } }: SectionProps) {
  return (
    <>
      {continues && (
        <p>
          It continues <Link to={sessionPath(continues)}>an earlier part</Link> from version {base_version}
          {outcome?.judgement && ', and its verdict covers all parts'}.
        </p>
      )}
      {continued_by && <p>It was continued in <Link to={sessionPath(continued_by)}>the next part</Link>.</p>}
    </>
  );
}

function Commands({ steps }: { steps: NextStep[] }) {
  const url = useServerUrl();
  return url && steps.map(({ text, command }) => (
    <div key={command} class="next-step">
      <p class="muted">{text}:</p>
      <Command label={text}>{`${command} --url ${url}`}</Command>
    </div>
  ));
}

export function Ending({ session }: SectionProps) {
  const who = useStore(account)!;
  const { ending, privacy, secure_aggregation } = session;
  // The link to the next part replaces the command that shows it.
  const steps = mayCreate(who) ? (ending?.next_steps ?? []).filter((step) => !step.session) : [];
  const protection = protectionWords(privacy, Boolean(secure_aggregation));
  return (
    <div class="ending" data-testid="ending">
      <div class="standing">
        {ending && <p><strong>Version {ending.current_version} is in use.</strong></p>}
        <p>This session {isActive(session) ? 'runs' : 'ran'} {protection}.</p>
        <Parts session={session} />
        {steps.length > 0 && <FedSetup who={who} />}
      </div>
      <Commands steps={steps} />
    </div>
  );
}
