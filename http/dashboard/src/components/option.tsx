// A radio button as a card, with a line that explains it.
interface Props {
  group: string;
  title: string;
  isChosen: boolean;
  choose: () => void;
  children: string;
}

export function Option({ group, title, isChosen, choose, children }: Props) {
  return (
    <label class="option">
      <input type="radio" name={group} checked={isChosen} onChange={choose} />
      <span>
        <strong>{title}</strong>
        <span class="hint">{children}</span>
      </span>
    </label>
  );
}
