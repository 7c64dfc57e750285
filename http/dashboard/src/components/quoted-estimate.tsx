// The validated estimate of a version, which comes before the figures of its own session.
import type { Quoted } from '../types';

export function QuotedEstimate({ estimate: { title, summary } }: { estimate: Quoted }) {
  return (
    <p data-testid="validated">
      {title}: <strong>{summary}</strong>
    </p>
  );
}
