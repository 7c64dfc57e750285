// The coordinator's judgement of a version: in full, and for a row of a list. No page words a verdict of its own.
import type { ComponentChildren } from 'preact';
import { hasNoisyMetrics } from '../record-privacy';
import type { Judgement, Version } from '../types';
import { Icon, toneIcon } from './icon';
import { MetricWords } from './metric-words';

// The children join the lesser evidence under the details.
export function Verdict({ judgement, children }: { judgement: Judgement; children?: ComponentChildren }) {
  const { tone, headline, figure, caveat, details } = judgement;
  return (
    <div class={`judgement tone-${tone}`}>
      <p class="headline" data-testid="phase">
        <Icon name={toneIcon[tone]} />
        {headline}
      </p>
      {figure && <p data-testid="figure">{figure.text}.</p>}
      {caveat && <p class="muted" data-testid="caveat">{caveat.text}</p>}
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

export function BriefVerdict({ judgement: { tone, label, figure } }: { judgement: Judgement }) {
  return (
    <>
      <span class={`metric brief-verdict tone-${tone}`}>
        {tone !== 'plain' && <Icon name={toneIcon[tone]} />}
        {label}
      </span>
      {figure && <span class="metric">{figure.short}</span>}
    </>
  );
}

// Versions between rounds have only metrics.
export function VersionResult({ version }: { version: Version }) {
  if (version.judgement) return <BriefVerdict judgement={version.judgement} />;
  if (Object.keys(version.metrics).length === 0) return <span class="muted">–</span>;
  return <MetricWords metrics={version.metrics} most={2} isNoisy={hasNoisyMetrics(version)} isBrief />;
}
