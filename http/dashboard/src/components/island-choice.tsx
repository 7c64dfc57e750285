// Islands to invite, chosen among those that can take part.
import { itemsOf } from '../config-form';
import { controlId } from './field';

interface Props {
  name: string;
  label: string;
  islands: string[];
  value: string; // a line each
  error: string | undefined;
  onChange: (value: string) => void;
}

export function IslandChoice({ name, label, islands, value, error, onChange }: Props) {
  const id = controlId(name);
  const chosen = itemsOf(value);
  const turn = (island: string) => onChange((chosen.includes(island) ? chosen.filter((other) => other !== island) : [...chosen, island]).join('\n'));
  return (
    <div class="field wide" role="group" id={id} tabIndex={-1} aria-labelledby={`${id}-label`} aria-describedby={`${id}-hint ${id}-error`}>
      <span class="label" id={`${id}-label`}>
        {label}
      </span>
      <ul class="island-choice">
        {[...new Set([...islands, ...chosen])].map((island) => (
          <li key={island}>
            <label class="turn">
              <input type="checkbox" checked={chosen.includes(island)} onChange={() => turn(island)} />
              {island}
            </label>
          </li>
        ))}
      </ul>
      <p class="error" id={`${id}-error`}>
        {error}
      </p>
      <p class="hint" id={`${id}-hint`}>
        If you select none, all eligible Islands are invited. <code>{name}</code>
      </p>
    </div>
  );
}
