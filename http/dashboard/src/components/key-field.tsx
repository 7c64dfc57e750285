// The control of one config key, made from its row in config_keys. Left empty it
// means the default.
import { defaultOf, rangeWords, showValue } from '../config-form';
import { labelOf, SHORT_HINTS } from '../config-labels';
import type { Config, ConfigKey } from '../types';
import { Field, type ControlProps } from './field';

interface Props {
  rule: ConfigKey;
  completed: Config | undefined; // the whole config, with the defaults that count
  value: string;
  about?: string | undefined; // the value
  error: string | undefined;
  isBrief: boolean; // a hint of one line
  onChange: (value: string) => void;
}

const INPUT_MODES: Partial<Record<ConfigKey['type'], 'numeric' | 'decimal'>> = { integer: 'numeric', number: 'decimal' };

const isLong = ({ type }: ConfigKey): boolean => type === 'object' || type === 'array';

interface ControlOfKey extends Pick<Props, 'rule' | 'value' | 'onChange'> {
  control: ControlProps;
  preset: string | undefined;
}

function Control({ rule, value, onChange, control, preset }: ControlOfKey) {
  const onInput = (event: { currentTarget: { value: string } }) => onChange(event.currentTarget.value);
  const known = rule.type === 'boolean' ? ['true', 'false'] : rule.choices;
  if (known) {
    const choices = value === '' || known.includes(value) ? known : [...known, value]; // what is sent is shown

    return (
      <select {...control} value={value} onChange={onInput}>
        <option value="">{preset === undefined ? 'Not set' : `Default (${preset})`}</option>
        {choices.map((choice) => (
          <option key={choice} value={choice}>
            {rule.type === 'boolean' ? showValue(choice === 'true') : choice}
          </option>
        ))}
      </select>
    );
  }
  const common = { ...control, value, onInput, placeholder: preset ?? 'not set' };
  return isLong(rule) ? (
    <textarea {...common} rows={3} spellcheck={false} />
  ) : (
    <input {...common} type="text" inputMode={INPUT_MODES[rule.type] ?? 'text'} autocomplete="off" />
  );
}

export function KeyField({ rule, completed, value, about, error, isBrief, onChange }: Props) {
  const given = defaultOf(rule, value.trim() === '' ? completed : undefined); // a config has what was given, not its default
  const preset = given === undefined ? undefined : showValue(given);
  const range = rangeWords(rule);
  const hint = (
    <>
      {about && `${about}. `}
      {rule.description}. {range && `Must be ${range}. `}
      {rule.type === 'array' && 'One per line, or separated by commas. '}
      {!rule.choices && rule.type !== 'boolean' && preset !== undefined && `Default: ${preset}. `}
      <code>{rule.key}</code>
    </>
  );
  return (
    <Field name={rule.key} label={labelOf(rule.key)} hint={isBrief ? (SHORT_HINTS[rule.key] ?? rule.description) : hint} error={error} wide={isLong(rule)}>
      {(control) => <Control rule={rule} value={value} onChange={onChange} control={control} preset={preset} />}
    </Field>
  );
}
