// The form that starts a session, made from the server's own list of config keys. What people may want
// beside training are groups that they turn on; each says what it costs.
import { useState } from 'preact/hooks';
import { announce } from '../announce';
import { Unreachable } from '../api';
import { createSession, listEligible } from '../calls';
import { boxOf, keysOf } from '../config-groups';
import { labelOf } from '../config-labels';
import { fieldsOf, firstField } from '../config-parts';
import { forgetDraft, requestKey } from '../draft';
import { fieldError, type FieldError } from '../field-errors';
import { sentence } from '../format';
import { usePoll } from '../poll';
import { Link, navigate, sessionPath, sessionsPath } from '../route';
import { numberIn } from '../read-number';
import { termsWords } from '../record-privacy';
import { useSessionPlan, type Planned } from '../session-plan';
import { algorithmOf, isEffective, type Schema } from '../start-config';
import { ARGUMENTS, fileOf, requestBody } from '../start-request';
import { useStartForm, type StartState } from '../start-state';
import type { ConfigKey, EligibleIsland, SessionPlan } from '../types';
import { ChoiceGroup } from './choice-group';
import { Cost } from './costs';
import { Eligible } from './eligible';
import { IslandChoice } from './island-choice';
import { KeyField } from './key-field';
import { PurposeChoice } from './purpose-choice';
import { SessionFields } from './session-fields';
import { SettingsFile } from './settings-file';

const ISLANDS_PERIOD = 10_000;

function useEligible(workloadId: string): EligibleIsland[] | null | undefined {
  return usePoll(
    `eligible ${workloadId}`,
    async (signal) => (workloadId === '' ? null : listEligible(Number(workloadId), signal)),
    () => ISLANDS_PERIOD,
  ).data;
}

interface Parts {
  schema: Schema;
  form: StartState;
  planned: Planned;
  ready: string[]; // Islands that can take part
}

function KeyFields({ rules, schema, form, planned, ready }: Parts & { rules: ConfigKey[] }) {
  const { counting, problems, set } = form;
  const field = (rule: ConfigKey) => {
    const { key } = rule;
    const common = { value: form.texts[key] ?? '', error: problems[key], onChange: (value: string) => set(key, value) };
    if (key === 'islands' && ready.length > 0) return <IslandChoice key={key} name={key} label={labelOf(key)} islands={ready} {...common} />;
    const about = schema.stages[key]?.find(({ name }) => name === counting.chosen(key))?.description;
    const choices = key === 'trusted_island' && ready.length > 0 ? ready : rule.choices;
    return <KeyField key={key} rule={{ ...rule, choices }} completed={planned.plan?.config} about={about} {...common} />;
  };
  return <div class="fields">{counting.shown(rules).flatMap(fieldsOf).map(field)}</div>;
}

function Choices({ part, ...parts }: Parts & { part: 'training' | 'more' }) {
  const { form, planned } = parts;
  return (
    <div class="choices">
      {form.choices
        .filter((choice) => choice.part === part)
        .map((choice) => (
          <ChoiceGroup
            key={choice.id}
            choice={choice}
            isOn={form.on.has(choice.id)}
            onTurn={() => form.turn(choice)}
            error={form.problems[boxOf(choice)]}
            fields={(rules) => <KeyFields rules={rules} {...parts} />}
          >
            <Cost id={choice.id} plan={planned.plan} rounds={numberIn(form.texts.total_rounds)} />
          </ChoiceGroup>
        ))}
    </div>
  );
}

// An error of the server, at the box or the field that has set what it is about.
function placeError(error: unknown, { rules }: Schema, { choices, counting, on }: StartState): FieldError {
  const shown = counting.shown(rules);
  const found = fieldError(error, new Set([...ARGUMENTS, ...[...shown, ...shown.flatMap(fieldsOf)].map(({ key }) => key)]));
  const box = choices.find((choice) => on.has(choice.id) && choice.turnsOn?.[0] === found.field && isEffective(choice, counting));
  return { ...found, field: box ? boxOf(box) : found.field && firstField(found.field) };
}

// Sends the form; an error goes to its field, or above the form where it has none.
function useSubmit(schema: Schema, form: StartState) {
  const { counting, idle, show } = form;
  const [problem, setProblem] = useState<string>();
  const [busy, setBusy] = useState(false);
  const submit = async (event: Event) => {
    event.preventDefault();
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
    } catch (error) {
      setBusy(false);
      const found = placeError(error, schema, form);
      if (found.field === null) setProblem(error instanceof Unreachable ? `${found.text} You can safely try again: the session will not start twice.` : found.text);
      show(found.field === null ? {} : { [found.field]: found.text });
    }
  };
  return { submit, busy, problem };
}

// All settings by name, for those who know them.
function Found(parts: Parts) {
  const { form } = parts;
  const all = [...form.always, ...form.choices.flatMap(keysOf)];
  const wanted = form.search.trim().toLowerCase();
  const found = form.counting.shown(all).filter(({ key, description }) => [key, labelOf(key), description].some((words) => words.toLowerCase().includes(wanted)));
  return found.length > 0 ? <KeyFields rules={found} {...parts} /> : <p class="empty">No settings match your search.</p>;
}

function Settings(parts: Parts) {
  const { search, setSearch, always } = parts.form;
  const isSearching = search.trim() !== '';
  return (
    <>
      <fieldset>
        <legend>Training</legend>
        <label class="inline-field find">
          <span class="label">Find a setting</span>
          <input type="search" value={search} placeholder="For example: timeout" onInput={(event) => setSearch(event.currentTarget.value)} />
        </label>
        {isSearching ? (
          <Found {...parts} />
        ) : (
          <>
            <KeyFields rules={always} {...parts} />
            <Choices part="training" {...parts} />
          </>
        )}
      </fieldset>
      {!isSearching && (
        <fieldset>
          <legend>More options</legend>
          <Choices part="more" {...parts} />
        </fieldset>
      )}
    </>
  );
}

// What the coordinator would say at the start, next to the button that starts.
function Notices({ plan }: { plan: SessionPlan | undefined }) {
  return plan?.notices?.map((notice) => (
    <p key={notice} class="notice">
      {sentence(notice)}
    </p>
  ));
}

export function StartForm({ schema: complete }: { schema: Schema }) {
  const typed = useStartForm(complete);
  const { schema, terms } = typed;
  const planned = useSessionPlan(typed.counting.texts, schema.rules);
  const refused = planned.error ? placeError(planned.error, schema, typed) : null;
  const live = { ...planned.problems, ...(refused?.field ? { [refused.field]: refused.text } : {}) };
  const form = { ...typed, problems: { ...live, ...typed.problems } };
  const { submit, busy, problem } = useSubmit(schema, form);
  const islands = useEligible(form.texts.base_workload_id ?? '');
  const ready = (islands ?? []).filter((island) => island.eligible).map((island) => island.host_id);
  const parts = { schema, form, planned, ready };
  return (
    <form class="panel start" onSubmit={submit} noValidate aria-labelledby="page-title">
      <div id="form-problem" tabIndex={-1} role="alert" class={problem ? 'alert' : ''}>
        {problem}
      </div>
      <fieldset>
        <legend>Session</legend>
        <SessionFields {...schema} {...form} algorithm={algorithmOf(form.texts, schema)} />
        {terms && <p class="cost">This workload has record-level differential privacy: {termsWords(terms)}. It sets the local training parameters, and no session can turn it off.</p>}
        {islands && <Eligible islands={islands} plan={planned.plan} />}
      </fieldset>
      <fieldset>
        <legend>Preset</legend>
        <PurposeChoice chosen={form.purpose} choose={form.choosePurpose} />
        <SettingsFile fill={form.fill} write={() => fileOf(form.counting.texts, schema.rules)} />
      </fieldset>
      <Settings {...parts} />
      {!refused && numberIn(form.texts.total_rounds) > 0 && <Notices plan={planned.plan} />}
      {refused && !refused.field && <p class="notice">{refused.text}</p>}
      <div class="buttons">
        <Link to={sessionsPath()} class="button">
          Back
        </Link>
        <button type="submit" class="button primary" aria-disabled={busy}>
          {busy ? 'Starting …' : 'Start the session'}
        </button>
      </div>
    </form>
  );
}
