// The start form's state: what was typed and turned on, and what is wrong with it.
import { useEffect, useState } from 'preact/hooks';
import { controlId } from './components/field';
import { boxOf, groupKeys, keysOf, startsOfGroup, type Choice } from './config-groups';
import { fieldsOf } from './config-parts';
import { keepDraft, readDraft } from './draft';
import { rowChoice, unitOf, withMode, withUnit, type Unit } from './privacy-unit';
import { fillFor, purposeOf, PURPOSES, type Purpose } from './purposes';
import { budgetChoice, schemaFor } from './record-privacy';
import { regressionSchema } from './regression';
import { fillFrom, type SessionRequest } from './session-request';
import { isEffective, whatCounts, withoutEffect, type Schema } from './start-config';
import { ARGUMENTS, type Texts } from './start-request';
import type { Workload } from './types';

function focusOn(name: string | undefined): void {
  const field = document.getElementById(name === undefined ? 'form-problem' : controlId(name));
  field?.closest('details')?.setAttribute('open', '');
  field?.focus();
}

// A recipe has bounds for all of its metrics, which the form's general ones would replace.
function withoutGeneralBounds(texts: Texts, workload: Workload | undefined): Texts {
  return workload?.training && texts.secagg_metric_bounds === startsOfGroup('mask').secagg_metric_bounds ? { ...texts, secagg_metric_bounds: '' } : texts;
}

// What the fields of a group begin with: payments with those that are usual for the workload.
function startsOf(choice: Choice, { base_workload_id }: Texts, { prices }: Schema): Texts {
  const price = choice.id === 'pay' ? prices.find(({ workload_id }) => String(workload_id) === base_workload_id)?.price : null;
  return { ...choice.starts, ...Object.fromEntries(Object.entries(price ?? {}).map(([part, value]) => [`price.${part}`, String(value)])) };
}

function withDefaults(texts: Texts | undefined, workloads: Workload[]): Texts {
  const ids = workloads.map(({ id }) => String(id));
  const only = ids.length === 1 ? ids[0]! : '';
  return { ...texts, base_workload_id: ids.find((id) => id === texts?.base_workload_id) ?? only };
}

function schemaOf(complete: Schema, workload: Workload | undefined, protectsRows: boolean): Schema {
  if (workload?.training?.recipe === 'regression') return regressionSchema(complete);
  if (workload?.training?.privacy) return schemaFor(complete, 'workload');
  return schemaFor(complete, protectsRows ? 'session' : null);
}

// Returns the settings that are offered, in their groups, and the texts that count for the request.
function settingsOf(texts: Texts, on: ReadonlySet<string>, complete: Schema, workload: Workload | undefined) {
  const terms = workload?.training?.privacy;
  const protectsRows = on.has('noise') && unitOf(texts, workload) === 'row';
  const schema = schemaOf(complete, workload, protectsRows);
  const { always, choices } = groupKeys(schema.rules, schema.stages);
  const adapted = (choice: Choice): Choice => {
    if (choice.id !== 'noise') return choice;
    if (terms) return budgetChoice(choice, terms);
    return protectsRows ? rowChoice(choice) : choice;
  };
  const named = { ...withMode(texts, workload, on.has('mask')), name: texts.name?.trim() || (workload?.name ?? '') };
  return { schema, groups: { always, choices: choices.map(adapted) }, counting: whatCounts(named, on, schema) };
}

export function useStartForm(complete: Schema) {
  const { workloads } = complete;
  const [draft] = useState(() => {
    const kept = readDraft();
    if (!kept?.request) return kept;
    const filled = fillFrom(kept.request, complete);
    return { ...filled, purpose: purposeOf(filled) };
  });
  const [texts, setTexts] = useState<Texts>(() => withDefaults(draft?.texts, workloads));
  const [problems, setProblems] = useState<Texts>({});
  const [turnedOn, setOn] = useState<ReadonlySet<string>>(() => new Set(draft?.on));
  const [purpose, setPurpose] = useState((PURPOSES.find(({ id }) => id === draft?.purpose) ?? PURPOSES[0]!).id);
  const [search, setSearch] = useState(''); // for a setting
  const [isOpen, setOpen] = useState(false); // "All settings"
  useEffect(() => keepDraft(texts, turnedOn, purpose), [texts, turnedOn, purpose]);
  const workload = workloads.find(({ id }) => String(id) === texts.base_workload_id);
  const terms = workload?.training?.privacy;
  const required = workload?.training?.config?.secure_aggregation === true ? ['mask'] : [];
  const on: ReadonlySet<string> = new Set([...turnedOn, ...required]);
  const shown = withoutGeneralBounds(texts, workload);
  const { schema, groups, counting } = settingsOf(shown, on, complete, workload);
  const { rules } = schema;
  const units = {
    unit: unitOf(texts, workload),
    chooseUnit: (unit: Unit) => setTexts(withUnit(texts, unit)),
    settingsFor: (unit: Unit) => settingsOf(withUnit(shown, unit), on, complete, workload),
  };

  // A session of a workload with an epsilon must name its share.
  const featuredKeys = [...PURPOSES.find(({ id }) => id === purpose)!.fields, ...(terms ? ['epsilon_budget'] : [])];
  const featured = featuredKeys.flatMap((key) => rules.filter((rule) => rule.key === key));
  const isOutside = (name: string) => ARGUMENTS.includes(name) || featured.some(({ key }) => key === name);
  const boxes = groups.choices.map(boxOf);

  const homeOf = (name: string) => groups.choices.find((choice) => keysOf(choice).flatMap(fieldsOf).some(({ key }) => key === name));

  const turnOff = ({ id }: Choice) => setOn(new Set([...turnedOn].filter((other) => other !== id)));

  // A version's number means nothing in another workload.
  const forgetBase = (base_workload_id: string) => {
    const others = { ...texts, base_workload_id, base_version: '' };
    const home = homeOf('base_version')!;
    setTexts(others);
    if (!isEffective(home, whatCounts(others, on, schema))) turnOff(home);
  };

  const set = (name: string, value: string) => {
    setTexts({ ...texts, [name]: value });
    if (name === 'base_workload_id' && texts.base_version) forgetBase(value);
    const home = homeOf(name);
    if (home && !on.has(home.id)) setOn(new Set([...turnedOn, home.id])); // found by its name
    setProblems(Object.fromEntries(Object.entries(problems).filter(([key]) => key !== name && !boxes.includes(key))));
  };

  const turn = (choice: Choice) => {
    const turned = new Set(turnedOn);
    if (!turned.delete(choice.id)) turned.add(choice.id);
    setOn(turned);
    if (turned.has(choice.id) && (choice.turnsOn !== undefined || !isEffective(choice, whatCounts(texts, turned, schema)))) {
      const filled = Object.entries(texts).filter(([, text]) => text.trim() !== '');
      setTexts({ ...texts, ...startsOf(choice, texts, schema), ...Object.fromEntries(filled) });
    }
    setProblems(Object.fromEntries(Object.entries(problems).filter(([key]) => key !== boxOf(choice))));
  };

  const choosePurpose = (next: Purpose) => {
    const filled = fillFor(next, PURPOSES.find(({ id }) => id === purpose), { texts, on: turnedOn });
    setPurpose(next.id);
    setTexts(filled.texts);
    setOn(filled.on);
    setProblems({});
  };

  const fill = (request: SessionRequest) => {
    const filled = fillFrom(request, complete);
    setTexts(withDefaults(filled.texts, workloads));
    setOn(filled.on);
    setPurpose(purposeOf(filled));
    setProblems({});
    return filled.unknown;
  };

  const resetSettings = () => {
    fill({ config: {} });
    setTexts(Object.fromEntries(Object.entries(texts).filter(([name]) => ARGUMENTS.includes(name))));
  };

  // After the errors are on the page, the first of their fields has the focus.
  const show = (found: Texts) => {
    setProblems(found);
    setSearch(''); // which hides fields and boxes
    const names = [...ARGUMENTS, ...boxes, ...rules.flatMap(fieldsOf).map((field) => field.key)].filter((name) => found[name] !== undefined);
    setOn((now) => new Set([...now, ...names.flatMap((name) => homeOf(name)?.id ?? [])]));
    if (!names.every(isOutside)) setOpen(true);
    setTimeout(() => focusOn(names[0]));
  };

  return {
    ...groups, ...units, schema, workload, terms, texts: shown, featured, isOutside, isOpen, setOpen, purpose,
    choosePurpose, fill, resetSettings, search, setSearch, set, on, required, turn, problems, show, counting,
    idle: withoutEffect(on, groups.choices, counting),
  };
}

export type StartState = ReturnType<typeof useStartForm>;
