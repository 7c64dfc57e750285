// What there is to say of a version in a word or two.
import { isIsland, type Account } from './account';
import { humanize } from './format';
import { isPart, type Session, type Version, type Workload } from './types';

const STATUSES: Record<string, string> = { ready: '', retired: 'weights deleted' };

export function marksOf(version: Version, session: Session | undefined): string[] {
  return [
    version.current ? 'current' : '',
    session && version.version === session.base_version ? 'base of this session' : '',
    session && version.version === session.result_version ? 'result of this session' : '',
    version.published_at === null ? 'intermediate' : 'Cargo',
    isPart(version) ? 'part of a validation' : '',
    version.converged === false && version.published_at !== null ? 'not converged' : '',
    STATUSES[version.status] ?? humanize(version.status).toLowerCase(),
  ].filter((mark): mark is string => Boolean(mark));
}

// An Island sees only the versions of its own sessions.
export const withoutVersion = (who: Account): string => (isIsland(who) ? 'hidden from your Island' : 'no version yet');

// A recipe's first version has only the initial weights.
export const isUntrained = ({ version }: Pick<Version, 'version'>, { training }: Pick<Workload, 'training'>): boolean => version === 1 && Boolean(training);
