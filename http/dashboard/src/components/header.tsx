// The top of every page: where one can go, and who one is.
import { mayCreate, mayWatch, signOut, type Account } from '../account';
import { forgetDraft } from '../draft';
import { guidePath } from '../guides';
import { creditsPath, islandsPath, Link, sessionsPath, SITE, startPath, workloadsPath, type Route } from '../route';
import { Time } from './time';

export function Header({ who, at }: { who: Account | null; at: Route }) {
  const leave = () => {
    forgetDraft();
    signOut();
  };
  const manual = <a class="manual" href={guidePath(at)}>Manual</a>;
  return (
    <header class="top">
      <div class="top-inner">
        <Link to={sessionsPath()} class="brand">
          <img src={`${SITE}/training/icon.svg`} alt="" width="28" height="28" />
          <span>federated</span>
        </Link>
        {!who && manual}
        {who && (
          <>
            <nav aria-label="Main">
              <Link to={sessionsPath()} current={at.page === 'sessions'}>
                Sessions
              </Link>
              {mayCreate(who) && (
                <Link to={startPath} class="optional" current={at.page === 'start'}>
                  Start a session
                </Link>
              )}
              <Link to={workloadsPath} current={at.page === 'workloads'}>
                Workloads
              </Link>
              {mayWatch(who) && (
                <Link to={islandsPath} current={at.page === 'islands'}>
                  Islands
                </Link>
              )}
              <Link to={creditsPath} current={at.page === 'credits'}>
                Credits
              </Link>
            </nav>
            <div class="who">
              <span class="who-name">
                <strong>{who.subject}</strong> <span class="role">{who.role}</span>
                {who.expiresAt !== null && (
                  <small>
                    token valid until <Time at={who.expiresAt} />
                  </small>
                )}
              </span>
              {manual}
              <button type="button" class="button small" onClick={leave}>
                Sign out
              </button>
            </div>
          </>
        )}
      </div>
    </header>
  );
}
