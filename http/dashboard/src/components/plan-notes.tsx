// What the coordinator would say at the start of a planned session.
import { withoutSql } from '../advice';
import { paragraph } from '../api';
import { debtWords } from '../cost-words';
import { messageWords } from '../result';
import type { SessionPlan } from '../types';
import { warningsIn } from '../warnings';
import { Notice } from './notice';

// The caller words the notices with the omitted codes itself.
export function PlanNotes({ plan, omitted = [] }: { plan: SessionPlan; omitted?: string[] }) {
  const { config, refusal, expected_duration: duration, notice_details: notices = [] } = plan;
  // A refusal names the sites that are not ready, and the credits that are missing.
  const isSaid = (code: string) => omitted.includes(code) || (code === 'not_ready' && Boolean(refusal));
  const texts = [
    ...notices.filter(({ code }) => !isSaid(code)).map(messageWords),
    ...warningsIn(plan).map(paragraph),
    refusal ? withoutSql(refusal) : debtWords(plan),
  ];
  const mode = config.secagg_mode as string | undefined;
  return (
    <>
      {duration && <p class="note">Duration: {duration.text}.</p>}
      {mode && <p class="note">Secure aggregation will run in {mode} mode.</p>}
      {texts.filter(Boolean).map((text) => <Notice key={text}>{text}</Notice>)}
    </>
  );
}
