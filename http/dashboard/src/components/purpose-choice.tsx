// What a session is for, which fills in its settings.
import { PURPOSES, type Purpose } from '../purposes';
import { Option } from './option';

export function PurposeChoice({ chosen, choose }: { chosen: string; choose: (purpose: Purpose) => void }) {
  return (
    <div class="purposes">
      {PURPOSES.map((purpose) => (
        <Option key={purpose.id} group="purpose" title={purpose.title} isChosen={purpose.id === chosen} choose={() => choose(purpose)}>
          {purpose.text}
        </Option>
      ))}
    </div>
  );
}
