// Starts the session that an ending advises, after showing the coordinator's plan for it.
import { useState } from 'preact/hooks';
import { announce } from '../announce';
import { ApiError, describe } from '../api';
import { createSession, planSession } from '../calls';
import { formatCount, plural, someNames } from '../format';
import { SELDOM, useKept, usePoll } from '../poll';
import { navigate, sessionPath } from '../route';
import type { NextStep, Session, SessionPlan } from '../types';
import { showWarnings } from '../warnings';
import { ActionDialog } from './action-dialog';
import { Alert } from './alert';
import { Cost } from './costs';
import { Notice } from './notice';
import { Option } from './option';
import { PlanNotes } from './plan-notes';

type Request = NonNullable<NextStep['request']>;

interface Props {
  verb: string;
  advice: string;
  request: Request;
  onClose: () => void;
}

interface Choice {
  request: Request;
  plan: SessionPlan;
}

interface Choices {
  advised: Choice;
  reduced?: Choice; // with only the Islands that are ready, if the advised session would wait for more
  obstacle?: string; // why these are too few
}

async function choiceOf(request: Request, signal: AbortSignal): Promise<Choice> {
  const { base_workload_id, total_rounds, config } = request;
  return { request, plan: await planSession(JSON.stringify({ base_workload_id, total_rounds, config }), signal) };
}

const requiredBy = ({ config }: SessionPlan): number => Number(config.min_participants);

async function loadChoices(request: Request, signal: AbortSignal): Promise<Choices> {
  const advised = await choiceOf(request, signal);
  const ready = advised.plan.ready.length;
  if (ready === 0 || ready >= requiredBy(advised.plan)) return { advised };
  try {
    const reduced = await choiceOf({ ...request, config: { ...request.config, min_participants: ready } }, signal);
    // Other settings can raise the minimum again.
    return requiredBy(reduced.plan) <= ready ? { advised, reduced } : { advised };
  } catch (error) {
    if (!(error instanceof ApiError) || error.passing) throw error;
    return { advised, obstacle: describe(error) };
  }
}

interface ShortageProps {
  choices: Choices;
  isReduced: boolean;
  choose: (isReduced: boolean) => void;
}

function Shortage({ choices: { advised: { plan }, reduced, obstacle }, isReduced, choose }: ShortageProps) {
  const required = plural(requiredBy(plan), 'Island');
  if (plan.ready.length >= requiredBy(plan)) return null;
  const shortage = `The session requires ${required}, and ${formatCount(plan.ready.length)} can take part now.`;
  if (!reduced) return <Notice>{shortage} It will wait for more. {obstacle}</Notice>;
  const option = (value: boolean) => ({ group: 'islands', isChosen: value === isReduced, choose: () => choose(value) });
  return (
    <fieldset class="options">
      <legend>{shortage}</legend>
      <Option title="Go on with the Islands that are ready" {...option(true)}>
        {`Training begins at once, with ${someNames(plan.ready)}.`}
      </Option>
      <Option title={`Wait for ${required}`} {...option(false)}>
        Nothing is trained until enough have returned.
      </Option>
    </fieldset>
  );
}

// A running session also goes on while at least half of its Islands remain.
const mostRemain = ({ advised: { plan } }: Choices): boolean => 2 * plan.ready.length >= requiredBy(plan);

function ContinueDialog({ verb, advice, request, onClose }: Props) {
  const [key] = useState(() => crypto.randomUUID());
  const [wish, choose] = useState<boolean>();
  const { data, error } = usePoll('continuation', (signal) => loadChoices(request, signal), () => SELDOM);
  const choices = useKept(data); // after a lost answer there is no plan, and a retry must send the same request
  const isReduced = choices?.reduced !== undefined && (wish ?? mostRemain(choices));
  const chosen = isReduced ? choices.reduced : choices?.advised;
  const run = async () => {
    const session = await createSession(JSON.stringify(chosen?.request ?? request), key);
    announce(['Session started.']);
    navigate(sessionPath(session.id));
    showWarnings(session); // again, because leaving the page has cleared them
  };
  const fields = (
    <>
      {choices && <Shortage {...{ choices, isReduced, choose }} />}
      <Cost id="noise" plan={chosen?.plan} />
      <Cost id="pay" plan={chosen?.plan} />
      {chosen && <PlanNotes plan={chosen.plan} />}
      <Alert error={error} />
    </>
  );
  const isLoading = !choices && !error;
  return (
    <ActionDialog title={`${verb} this session?`} confirm={verb} dismiss="Back" {...{ fields, isLoading, run, onClose }}>
      {advice}, the coordinator starts a session of {plural(request.total_rounds, 'round')}.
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
