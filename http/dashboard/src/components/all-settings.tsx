// Every config key of the coordinator, in groups that people turn on, or found by a search.
import { boxOf, inFormOrder, keysOf, type Choice } from '../config-groups';
import { labelOf } from '../config-labels';
import { fieldsOf } from '../config-parts';
import { listWords } from '../format';
import type { Planned } from '../session-plan';
import { findSettings } from '../settings-search';
import { fileOf } from '../start-request';
import type { StartState } from '../start-state';
import type { ConfigKey } from '../types';
import { ChoiceGroup } from './choice-group';
import { Cost } from './costs';
import { IslandChoice } from './island-choice';
import { KeyField } from './key-field';
import { SettingsFile } from './settings-file';
import { UnitChoice } from './unit-choice';

export interface Parts {
  form: StartState;
  planned: Planned;
  ready: string[]; // Islands that can take part
}

export function KeyFields({ rules, form, planned, ready, isBrief = false }: Parts & { rules: ConfigKey[]; isBrief?: boolean }) {
  const { schema, counting, problems, set } = form;
  const field = (rule: ConfigKey) => {
    const { key } = rule;
    const common = { value: form.texts[key] ?? '', error: problems[key], onChange: (value: string) => set(key, value) };
    if (key === 'islands' && ready.length > 0) return <IslandChoice key={key} name={key} label={labelOf(key)} islands={ready} {...common} />;
    const presets = key === 'algorithm' ? schema.algorithms : schema.stages[key];
    const about = presets?.find(({ name }) => name === counting.chosen(key))?.description;
    const choices = key === 'algorithm' ? schema.algorithms.map(({ name }) => name) : key === 'trusted_island' && ready.length > 0 ? ready : rule.choices;
    const completed = planned.defaults?.config;
    return <KeyField key={key} rule={{ ...rule, choices }} {...{ completed, about, isBrief }} {...common} />;
  };
  const fields = counting.shown(rules).flatMap(fieldsOf).map(field);
  return fields.length === 0 ? null : <div class={`fields${isBrief ? ' three' : ''}`}>{fields}</div>;
}

// The purpose's own fields are above.
const OtherFields = ({ rules, ...parts }: Parts & { rules: ConfigKey[] }) => <KeyFields rules={rules.filter((rule) => !parts.form.featured.includes(rule))} {...parts} />;

function Groups({ choices, hasFields, ...parts }: Parts & { choices: Choice[]; hasFields: boolean }) {
  const { form, planned } = parts;
  return choices.map((choice) => (
    <ChoiceGroup
      key={choice.id}
      choice={choice}
      isOn={form.on.has(choice.id)}
      isRequired={form.required.includes(choice.id)}
      onTurn={() => form.turn(choice)}
      error={form.problems[boxOf(choice)]}
      fields={hasFields ? (rules) => <OtherFields rules={rules} {...parts} /> : null}
    >
      {choice.id === 'noise' && form.on.has('noise') && !form.terms && <UnitChoice form={form} />}
      <Cost id={choice.id} plan={planned.plan} />
    </ChoiceGroup>
  ));
}

function Found(parts: Parts) {
  const { search, always, choices, counting, schema, featured } = parts.form;
  const found = findSettings(search, [...always, ...choices.flatMap(keysOf)], choices, counting.chosen, schema.stages);
  const above = found.rules.filter((rule) => featured.includes(rule)).map(({ key }) => `${labelOf(key)} is above, with the purpose.`);
  if (found.rules.length + found.choices.length + found.notes.length === 0) return <p class="empty">No settings match your search.</p>;
  return (
    <>
      <Groups choices={found.choices} hasFields={false} {...parts} />
      <OtherFields rules={found.rules} {...parts} />
      {[...above, ...found.notes].map((note) => (
        <p key={note} class="muted">
          {note}
        </p>
      ))}
    </>
  );
}

function Settings(parts: Parts) {
  const { form } = parts;
  return (
    <div class="choices">
      <div class="tools">
        <input type="search" class="find" aria-label="Find a setting" placeholder="Find a setting, such as “timeout”" value={form.search} onInput={(event) => form.setSearch(event.currentTarget.value)} onKeyDown={(event) => event.key === 'Enter' && event.preventDefault()} />
        <SettingsFile fill={form.fill} write={() => fileOf(form.counting.texts, form.schema.rules)} />
      </div>
      {form.search.trim() !== '' ? (
        <Found {...parts} />
      ) : (
        <>
          <OtherFields rules={form.always} {...parts} />
          <Groups choices={inFormOrder(form.choices)} hasFields {...parts} />
        </>
      )}
    </div>
  );
}

// While it is closed, it names what has been set in it.
export function AllSettings(parts: Parts) {
  const { isOpen, setOpen, always, featured, choices, on, texts, resetSettings } = parts.form;
  const changed = [
    ...always.filter((rule) => !featured.includes(rule) && texts[rule.key]?.trim()).map(({ key }) => labelOf(key)),
    ...choices.filter(({ id }) => on.has(id)).map(({ title }) => title),
  ];
  return (
    <div class="all-settings">
      <p>
        <button type="button" class="disclosure" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
          All settings
        </button>
        {!isOpen && <span class="note">{changed.length > 0 ? `In use: ${listWords(changed)}` : 'Algorithm, secure aggregation, differential privacy, payments and more'}</span>}
        {!isOpen && changed.length > 0 && (
          <button type="button" class="button small" onClick={resetSettings}>
            Reset the settings
          </button>
        )}
      </p>
      {isOpen && <Settings {...parts} />}
    </div>
  );
}
