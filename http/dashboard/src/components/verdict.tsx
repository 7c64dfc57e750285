// The coordinator's judgement of a version: in full, and for a row of a list. No page words a verdict of its own.
import type { ComponentChildren } from 'preact';
import { namesOf } from '../evaluation';
import { hasNoisyMetrics } from '../record-privacy';
import { toneOf } from '../result';
import type { Judgement, Score, Version } from '../types';
import { Icon, toneIcon } from './icon';
import { MetricWords } from './metric-words';

function ScoreTables({ score }: { score: Score }) {
  return (
    <div class="score" data-testid="score">
      {score.tables.map(({ title, header, rows }) => (
        <div key={title}>
          <p class="muted">{title}</p>
          <div class="estimate-table" role="group" aria-label={title} tabIndex={0}>
            <table>
              <thead>
                <tr>{header.map((name) => (name ? <th key={name} scope="col">{name}</th> : <td key="" />))}</tr>
              </thead>
              <tbody>
                {rows.map(([name, ...cells]) => (
                  <tr key={name}>
                    <th scope="row">{name}</th>
                    {cells.map((cell, place) => <td key={place}>{cell}</td>)}
                  </tr>
                ))}
              </tbody>
            </table>
          </div>
        </div>
      ))}
      <p class="muted">{score.note}</p>
    </div>
  );
}

// The children join the lesser evidence under the details.
export function Verdict({ judgement, children }: { judgement: Judgement; children?: ComponentChildren }) {
  const { headline, figure, interval, caveat, creator_test, test_verdict, score, details } = judgement;
  const tone = toneOf(judgement);
  const test = creator_test && <p data-testid="creator-test">{creator_test.text}.</p>;
  return (
    <div class={`judgement tone-${tone}`}>
      <p class="headline" data-testid="phase">
        <Icon name={toneIcon[tone]} />
        {headline}
      </p>
      {test_verdict && test}
      {figure && <p data-testid="figure">{figure.text}.</p>}
      {interval?.text && <p class="muted" data-testid="interval">{interval.text}.</p>}
      {caveat && <p class="muted" data-testid="caveat">{caveat.text}</p>}
      {!test_verdict && test}
      {score && <ScoreTables score={score} />}
      {(details.length > 0 || children) && (
        <details>
          <summary>Details</summary>
          {details.map((detail) => <p key={detail}>{detail}</p>)}
          {children}
        </details>
      )}
    </div>
  );
}

interface BriefProps {
  judgement: Judgement;
  inHistory?: boolean;
  isSuperseded?: boolean;
}

// A list shows the same metric for all versions of a workload, whichever one decided the verdict.
export function BriefVerdict({ judgement, inHistory = false, isSuperseded = false }: BriefProps) {
  const { label, figure, tracked, score, creator_test, test_verdict } = judgement;
  const tone = toneOf(judgement, isSuperseded);
  const words = inHistory && tracked ? tracked.with_interval : (tracked ?? figure)?.short;
  const test = creator_test && <span class="metric">{creator_test.short}</span>;
  return (
    <>
      <span class={`metric brief-verdict tone-${tone}`}>
        {tone !== 'plain' && <Icon name={toneIcon[tone]} />}
        {label}
      </span>
      {test_verdict && test}
      {score && score.short !== words && <span class="metric">{score.short}</span>}
      {words && <span class="metric">{words}</span>}
      {inHistory && !test_verdict && test}
    </>
  );
}

// Versions between rounds have only metrics.
export function VersionResult({ version, inHistory = false }: { version: Version; inHistory?: boolean }) {
  if (version.judgement) return <BriefVerdict judgement={version.judgement} inHistory={inHistory} />;
  const hasFigures = namesOf(version.metrics).length > 0 && !hasNoisyMetrics(version);
  if (version.evaluation_hidden && !hasFigures) return <span class="muted">hidden from you</span>;
  if (Object.keys(version.metrics).length === 0) return <span class="muted">–</span>;
  return <MetricWords metrics={version.metrics} most={2} isNoisy={hasNoisyMetrics(version)} />;
}
