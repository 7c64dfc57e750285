// The form that starts a session. It fits one screen; everything else is in "All settings".
import { useState } from 'preact/hooks';
import { account, maySteer } from '../account';
import { announce } from '../announce';
import { Unreachable } from '../api';
import { createSession } from '../calls';
import { boxOf } from '../config-groups';
import { fieldsOf, firstField } from '../config-parts';
import { forgetDraft, requestKey } from '../draft';
import { fieldError, type FieldError } from '../field-errors';
import { usePoll } from '../poll';
import { navigate, sessionPath } from '../route';
import { termsWords } from '../record-privacy';
import { useSessionPlan } from '../session-plan';
import { loadSites } from '../sites';
import { isEffective, type Schema } from '../start-config';
import { ARGUMENTS, requestBody } from '../start-request';
import { useStartForm, type StartState } from '../start-state';
import { useStore } from '../store';
import type { EligibleIsland, Workload } from '../types';
import { showWarnings } from '../warnings';
import { AllSettings, KeyFields, type Parts } from './all-settings';
import { Cost } from './costs';
import { Eligible } from './eligible';
import { Notice } from './notice';
import { PlanNotes } from './plan-notes';
import { PurposeChoice } from './purpose-choice';
import { SessionFields } from './session-fields';
import { SettingsText } from './settings-text';

const ISLANDS_PERIOD = 10_000;

function useEligible(workload: Workload | undefined): EligibleIsland[] | null | undefined {
  const who = useStore(account);
  return usePoll(
    `eligible ${workload?.id}`,
    async (signal) => (workload && who ? loadSites(workload.id, maySteer(who, workload), signal) : null),
    () => ISLANDS_PERIOD,
  ).data;
}

// An error of the server, at the box or the field that has set what it is about.
function placeError(error: unknown, { rules }: Schema, { choices, counting, on }: StartState): FieldError {
  const shown = counting.shown(rules);
  const fields = new Set([...ARGUMENTS, ...[...shown, ...shown.flatMap(fieldsOf)].map(({ key }) => key)]);
  const found = fieldError(error, fields, counting.texts.base_version?.trim());
  const box = choices.find((choice) => on.has(choice.id) && choice.turnsOn?.[0] === found.field && isEffective(choice, counting));
  return { ...found, field: box ? boxOf(box) : found.field && firstField(found.field) };
}

// Sends the form; an error goes to its field, or next to the button where it has none.
function useSubmit(schema: Schema, form: StartState) {
  const { counting, idle, show } = form;
  const [problem, setProblem] = useState<string>();
  const [busy, setBusy] = useState(false);
  const submit = async () => {
    if (busy) return;
    setProblem(undefined);
    const request = requestBody(counting.texts, schema.rules);
    const problems = { ...idle, ...request.problems };
    if (request.body === undefined || Object.keys(problems).length > 0) return show(problems);
    setBusy(true);
    try {
      const session = await createSession(request.body, requestKey(request.body));
      forgetDraft();
      announce(['Session started.']);
      navigate(sessionPath(session.id));
      showWarnings(session); // again, because leaving the form has cleared them
    } catch (error) {
      setBusy(false);
      const found = placeError(error, schema, form);
      if (found.field === null) setProblem(error instanceof Unreachable ? `${found.text} You can safely try again: the session will not start twice.` : found.text);
      show(found.field === null ? {} : { [found.field]: found.text });
    }
  };
  return { submit, busy, problem };
}

// What the coordinator would say at the start. Costs are here while their groups are out of sight.
function Warnings({ form, planned: { plan }, refused }: Parts & { refused: FieldError | null }) {
  if (refused) return refused.field !== null && form.isOutside(refused.field) ? null : <Notice>{refused.text}</Notice>;
  if (!plan) return null;
  return (
    <>
      {!form.isOpen && ['noise', 'pay'].map((id) => <Cost key={id} id={id} plan={plan} />)}
      <SettingsText note={plan.settings_note} />
      {/* Eligible names the Islands with unverified keys. */}
      <PlanNotes plan={plan} omitted={['unverified_keys']} />
    </>
  );
}

export function StartForm({ schema: complete }: { schema: Schema }) {
  const typed = useStartForm(complete);
  const { schema, terms } = typed;
  const planned = useSessionPlan(typed.counting.texts, schema.rules);
  const refused = planned.error ? placeError(planned.error, schema, typed) : null;
  const live = { ...planned.problems, ...(refused?.field ? { [refused.field]: refused.text } : {}) };
  const form = { ...typed, problems: { ...live, ...typed.problems } };
  const { submit, busy, problem } = useSubmit(schema, form);
  const islands = useEligible(form.workload);
  const ready = (islands ?? []).filter((island) => island.eligible).map((island) => island.host_id);
  const parts = { form, planned, ready };
  const onSubmit = (event: Event) => {
    event.preventDefault();
    void submit();
  };
  return (
    <form class="panel start" onSubmit={onSubmit} noValidate aria-labelledby="page-title">
      <SessionFields form={form} plan={planned.defaults} />
      <fieldset class="choices">
        <legend>Purpose</legend>
        <PurposeChoice recipe={form.workload?.training?.recipe} chosen={form.purpose} choose={form.choosePurpose} />
        <KeyFields rules={form.featured} isBrief {...parts} />
        {terms && <p class="cost">This workload has record-level differential privacy: {termsWords(terms)}. It sets the local training parameters, and no session can turn it off.</p>}
      </fieldset>
      <AllSettings {...parts} />
      <div class={`launch${form.isOpen ? ' stays' : ''}`}>
        <div class="launch-notes">
          <div id="form-problem" tabIndex={-1} role="alert" class={problem ? 'alert' : ''}>
            {problem}
          </div>
          {islands && <Eligible islands={islands} plan={planned.plan} />}
          {(!refused || refused.text !== problem) && <Warnings refused={refused} {...parts} />}
        </div>
        <button type="submit" class="button primary large" aria-disabled={busy}>
          {busy ? 'Starting …' : 'Start the session'}
        </button>
      </div>
    </form>
  );
}
