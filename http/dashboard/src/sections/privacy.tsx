// Differential privacy: epsilon against its budget, round by round, what that means and what it leaves open.
import { ifAllowed } from '../api';
import { listCharges, listParticipantPrivacy } from '../calls';
import { Fact } from '../components/fact';
import { Icon } from '../components/icon';
import { PagedList, usePaged } from '../components/paging';
import { Panel } from '../components/panel';
import { formatCount, formatEpsilon, formatMetric, formatShare } from '../format';
import { OFTEN, SELDOM, useKept, usePoll } from '../poll';
import {
  chargesOf, clipWords, earlierParts, isPrivate, mostEpsilon, protectionOf, roundsWords, spentEpsilon, spentWords,
  trustWords, type Charge,
} from '../privacy-words';
import { isRecordLevel, recordFacts } from '../record-privacy';
import { isActive, type ParticipantPrivacy, type Session, type SessionPrivacy } from '../types';
import type { SectionProps } from './section';

const MOST_CHARGES = 50;

function Charges({ charges, most }: { charges: Charge[]; most: number | null }) {
  return (
    <table class="list">
      <caption class="visually-hidden">Epsilon spent by round, newest first</caption>
      <thead>
        <tr>
          <th scope="col">After round</th>
          <th scope="col" class="end">
            Clip norm
          </th>
          <th scope="col" class="end">
            Cumulative epsilon
          </th>
        </tr>
      </thead>
      <tbody>
        {charges.map(({ id, round, epsilon, clipNorm }) => (
          <tr key={id}>
            <th scope="row">{round}</th>
            <td class="end">{clipNorm === null ? '–' : formatMetric(clipNorm)}</td>
            <td class="end">
              {epsilon === null ? '–' : formatEpsilon(epsilon)}
              {epsilon !== null && most !== null && <progress class="bar thin" value={Math.min(epsilon, most)} max={most} aria-hidden="true" />}
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

function Participants({ participants }: { participants: ParticipantPrivacy[] }) {
  return (
    <table class="list">
      <caption>Epsilon spent by each Island</caption>
      <thead>
        <tr>
          <th scope="col">Island</th>
          <th scope="col" class="end">
            Rounds
          </th>
          <th scope="col" class="end">
            Epsilon
          </th>
        </tr>
      </thead>
      <tbody>
        {participants.map(({ host_id, rounds, epsilon }) => (
          <tr key={host_id}>
            <th scope="row">{host_id}</th>
            <td class="end">{formatCount(rounds)}</td>
            <td class="end">{epsilon === null ? '–' : formatEpsilon(epsilon)}</td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

function Meaning({ session, privacy }: { session: Session; privacy: SessionPrivacy }) {
  return (
    <div class="prose">
      {session.result_version != null && <p>This statement is about version {session.result_version}.</p>}
      <p>{(privacy.guarantee ?? privacy).statement}</p>
      {protectionOf(privacy).map((sentence) => (
        <p key={sentence}>{sentence}</p>
      ))}
      {privacy.warning && (
        <p class="notice" role="status">
          <Icon name="dropped" />
          {privacy.warning}
        </p>
      )}
      {privacy.notices && privacy.notices.length > 0 && (
        <ul>
          {privacy.notices.map((notice) => (
            <li key={notice}>{notice}</li>
          ))}
        </ul>
      )}
      <details>
        <summary>Not covered by epsilon</summary>
        {privacy.coordinator_sees && <p>The coordinator sees: {privacy.coordinator_sees}</p>}
        <ul>
          {privacy.outside_epsilon?.map((item) => (
            <li key={item}>{item}</li>
          ))}
        </ul>
      </details>
    </div>
  );
}

function Account({ session, privacy }: { session: Session; privacy: SessionPrivacy }) {
  const [key, period] = [`${session.id} ${isActive(session)}`, isActive(session) ? OFTEN : SELDOM];
  const loadCharges = (signal: AbortSignal) => ifAllowed(listCharges(session.id, MOST_CHARGES, signal));
  const charges = chargesOf(useKept(usePoll(`charges ${key}`, loadCharges, () => period).data) ?? []);
  const spent = usePaged(`epsilon ${key}`, (page, signal) => listParticipantPrivacy(session.id, page, signal), period);
  const most = mostEpsilon(privacy);
  return (
    <Panel id="privacy" title="Participant-level differential privacy" note={trustWords(privacy)}>
      <dl class="facts privacy">
        <Fact name={`Epsilon spent${earlierParts(privacy)}`} value={spentWords(privacy)} />
        <Fact name="Accounted for" value={roundsWords(privacy.rounds ?? 0)} />
        <Fact name="Delta" value={privacy.delta == null ? '–' : formatMetric(privacy.delta)} />
        <Fact name="Noise multiplier" value={formatMetric(privacy.noise_multiplier ?? 0)} />
        <Fact name="Clip norm" value={clipWords(privacy.clip_norms)} />
        {privacy.max_colluding != null && <Fact name="Colluding Islands tolerated" value={formatCount(privacy.max_colluding)} />}
      </dl>
      {most !== null && <progress class="bar" value={Math.min(spentEpsilon(privacy), most)} max={most} aria-label="Epsilon spent" aria-valuetext={spentWords(privacy)} />}
      <Meaning session={session} privacy={privacy} />
      {charges.length > 0 && <Charges charges={charges} most={most} />}
      <PagedList list={spent} noun="Island">{(rows) => <Participants participants={rows} />}</PagedList>
    </Panel>
  );
}

function RecordLevel({ session, privacy }: { session: Session; privacy: SessionPrivacy }) {
  return (
    <Panel id="privacy" title="Record-level differential privacy" note={trustWords(privacy)}>
      <dl class="facts privacy">
        {recordFacts(privacy).map(([name, value]) => (
          <Fact key={name} name={name} value={value} />
        ))}
        <Fact name="Delta" value={formatMetric(privacy.delta ?? 0)} />
        <Fact name="Noise multiplier" value={formatMetric(privacy.noise_multiplier ?? 0)} />
        {privacy.clip_norm != null && <Fact name="Clip norm" value={formatMetric(privacy.clip_norm)} />}
        <Fact name="Sampling rate" value={formatShare(privacy.sampling_rate ?? 0)} />
        <Fact name="Steps per round" value={formatCount(privacy.steps ?? 0)} />
      </dl>
      <Meaning session={session} privacy={privacy} />
    </Panel>
  );
}

export function Privacy({ session }: SectionProps) {
  const { privacy } = session;
  if (!isPrivate(privacy)) return null;
  if (isRecordLevel(privacy)) return <RecordLevel session={session} privacy={privacy} />;
  return <Account session={session} privacy={privacy} />;
}
