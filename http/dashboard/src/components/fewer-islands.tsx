// Marks an evaluation that lacks some of its session's participants.
import { partialWords } from '../result';

export function FewerIslands({ evaluators, participants }: { evaluators: number | null | undefined; participants: number }) {
  const words = partialWords(evaluators, participants);
  return words ? <span class="mark mark-warn">only {words}</span> : null;
}
