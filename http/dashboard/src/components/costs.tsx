// What a group of the start form costs, as the server says it.
import { creditsCost, privacyCost } from '../cost-words';
import { sentence } from '../format';
import type { PlannedPrivacy, SessionPlan } from '../types';
import { Icon } from './icon';

const Lines = ({ lines }: { lines: string[] }) => lines.map((text) => <p key={text}>{text}</p>);

function PrivacyCost({ cost, plan }: { cost: PlannedPrivacy; plan: SessionPlan }) {
  return (
    <div class="cost">
      <Lines lines={privacyCost(cost, plan)} />
      {cost.warning && (
        <p class="notice">
          <Icon name="dropped" />
          {sentence(cost.warning)}
        </p>
      )}
      {cost.notices && cost.notices.length > 0 && (
        <details>
          <summary>Details</summary>
          <ul>
            {cost.notices.map((notice) => (
              <li key={notice}>{sentence(notice)}</li>
            ))}
          </ul>
        </details>
      )}
    </div>
  );
}

interface Props {
  id: string; // of the group
  plan: SessionPlan | undefined;
}

// A workload's own price counts in any case.
export function Cost({ id, plan }: Props) {
  const cost = id === 'noise' ? plan?.privacy : id === 'pay' ? plan?.credits : null;
  if (!plan || !cost) return null;
  if ('epsilon' in cost) return <PrivacyCost cost={cost} plan={plan} />;
  return (
    <div class="cost">
      <Lines lines={creditsCost(cost, plan)} />
    </div>
  );
}
