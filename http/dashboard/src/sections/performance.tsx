// The performance of the version that a session has published or validated.
import { Coefficients, Performance } from '../components/performance';
import type { SectionProps } from './section';

export function SessionPerformance({ session }: SectionProps) {
  const validated = (session.config.validation as { version: number } | undefined)?.version;
  const number = validated ?? session.result_version ?? session.base_version;
  if (session.status !== 'completed' || number === null) return null;
  return <Performance workloadId={session.workload_id} workload={session.workload} number={number} />;
}

export function SessionCoefficients({ session }: SectionProps) {
  if (session.result_version === null || session.config.validation) return null;
  return <Coefficients workloadId={session.workload_id} workload={session.workload} number={session.result_version} />;
}
