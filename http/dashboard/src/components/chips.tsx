// One choice among a few, all of them in view.
import { useId } from 'preact/hooks';

interface Props {
  legend: string;
  showsLegend?: boolean;
  choices: [value: string, label: string][];
  chosen: string;
  choose: (value: string) => void;
}

export function Chips({ legend, showsLegend, choices, chosen, choose }: Props) {
  const name = useId();
  return (
    <fieldset class="filter">
      <legend class={showsLegend ? undefined : 'visually-hidden'}>{legend}</legend>
      {choices.map(([value, label]) => (
        <label key={value} class="chip">
          <input type="radio" name={name} checked={value === chosen} onChange={() => choose(value)} />
          <span>{label}</span>
        </label>
      ))}
    </fieldset>
  );
}
