// Starts the session that an ending advises, after showing the coordinator's plan for it.
import { useState } from 'preact/hooks';
import { withoutSql } from '../advice';
import { announce } from '../announce';
import { createSession, planSession } from '../calls';
import { plural } from '../format';
import { SELDOM, usePoll } from '../poll';
import { navigate, sessionPath } from '../route';
import type { NextStep, Session } from '../types';
import { showWarnings } from '../warnings';
import { ActionDialog } from './action-dialog';
import { Alert } from './alert';
import { Cost } from './costs';
import { Notice } from './notice';

interface Props {
  verb: string;
  advice: string;
  request: NonNullable<NextStep['request']>;
  onClose: () => void;
}

function ContinueDialog({ verb, advice, request, onClose }: Props) {
  const [key] = useState(() => crypto.randomUUID());
  const { base_workload_id, total_rounds, config } = request;
  const question = JSON.stringify({ base_workload_id, total_rounds, config });
  const { data: plan, error } = usePoll(question, (signal) => planSession(question, signal), () => SELDOM);
  const run = async () => {
    const session = await createSession(JSON.stringify(request), key);
    announce(['Session started.']);
    navigate(sessionPath(session.id));
    showWarnings(session); // again, because leaving the page has cleared them
  };
  const fields = (
    <>
      <Cost id="noise" plan={plan} />
      <Cost id="pay" plan={plan} />
      {plan?.refusal && <Notice>{withoutSql(plan.refusal)}</Notice>}
      <Alert error={error} />
    </>
  );
  return (
    <ActionDialog title={`${verb} this session?`} confirm={verb} dismiss="Back" {...{ fields, run, onClose }}>
      {advice}, the coordinator starts a session of {plural(total_rounds, 'round')}.
    </ActionDialog>
  );
}

export function ContinueButton({ session }: { session: Session }) {
  // The dialog keeps its step, because a lost answer removes it from the ending.
  const [asked, ask] = useState<Omit<Props, 'onClose'>>();
  const step = session.ending?.next_steps.find(({ request }) => request);
  const verb = step?.request?.config.continues ? 'Continue' : 'Repeat';
  const open = () => ask({ verb, advice: step!.text, request: step!.request! });
  return (
    <>
      {step && (
        <button type="button" class="button primary" onClick={open}>
          {verb}
        </button>
      )}
      {asked && <ContinueDialog {...asked} onClose={() => ask(undefined)} />}
    </>
  );
}
