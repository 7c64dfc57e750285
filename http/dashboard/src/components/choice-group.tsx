// Something that people may want of a session: its fields are there when it is turned on.
import type { ComponentChildren } from 'preact';
import { boxOf, type Choice } from '../config-groups';
import type { ConfigKey } from '../types';
import { controlId } from './field';

interface Props {
  choice: Choice;
  isOn: boolean;
  isRequired: boolean; // by the workload
  onTurn: () => void;
  error: string | undefined; // about the group as a whole
  fields: ((rules: ConfigKey[]) => ComponentChildren) | null; // null: only the box
  children: ComponentChildren; // what it costs
}

export function ChoiceGroup({ choice, isOn, isRequired, onTurn, error, fields, children }: Props) {
  const id = controlId(boxOf(choice));
  return (
    <div class="choice" role="group" aria-labelledby={`${id}-label`}>
      <label class="turn">
        <input
          type="checkbox"
          id={id}
          checked={isOn}
          disabled={isRequired}
          onChange={onTurn}
          aria-describedby={`${id}-hint ${id}-error`}
          aria-invalid={error !== undefined}
        />
        <span class="label" id={`${id}-label`}>
          {choice.title}
        </span>
      </label>
      <p class="hint" id={`${id}-hint`}>
        {isRequired && 'This workload requires it. '}
        {choice.text}
      </p>
      <p class="error" id={`${id}-error`}>
        {error}
      </p>
      {children}
      {isOn && fields && (
        <div class="chosen">
          {fields(choice.keys)}
          {choice.rare.length > 0 && (
            <details open={choice.keys.length === 0}>
              <summary>Advanced settings</summary>
              {fields(choice.rare)}
            </details>
          )}
        </div>
      )}
    </div>
  );
}
