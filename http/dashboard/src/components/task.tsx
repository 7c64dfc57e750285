// The task of a workload that has a recipe.
import { taskFacts } from '../task';
import type { Training } from '../types';
import { Fact } from './fact';
import { Panel } from './panel';

export function Task({ training }: { training: Training }) {
  const facts = taskFacts(training);
  if (facts.length === 0) return null;
  return (
    <Panel id="task" title="Task">
      <dl class="task-facts">
        {facts.map(([name, value]) => <Fact key={name} name={name} value={value} />)}
      </dl>
    </Panel>
  );
}
