// The frame: who is signed in, which page, and what is on all of them.
import type { Account } from './account';
import { account } from './account';
import { Header } from './components/header';
import { ActionWarnings, Announcer, ConnectionNotice } from './components/notices';
import { PageTitle } from './components/page-title';
import { Compare } from './pages/compare';
import { CompareVersions } from './pages/compare-versions';
import { CreditsPage } from './pages/credits';
import { Islands } from './pages/islands';
import { SessionPage } from './pages/session';
import { Sessions } from './pages/sessions';
import { SignIn } from './pages/sign-in';
import { Start } from './pages/start';
import { VersionPage } from './pages/version';
import { WorkloadPage } from './pages/workload';
import { Workloads } from './pages/workloads';
import { Link, route, sessionsPath, type Route } from './route';
import { useStore } from './store';

function Unknown() {
  return (
    <>
      <PageTitle>Page not found</PageTitle>
      <p>
        <Link to={sessionsPath()}>All sessions</Link>
      </p>
    </>
  );
}

function Page({ at, who }: { at: Route; who: Account }) {
  switch (at.page) {
    case 'sessions':
      return <Sessions at={at} who={who} />;
    case 'compare':
      return <Compare key={at.ids.join()} ids={at.ids} />;
    case 'session':
      return <SessionPage key={at.id} id={at.id} who={who} />;
    case 'workloads':
      return <Workloads who={who} />;
    case 'workload':
      return <WorkloadPage key={at.id} id={at.id} who={who} />;
    case 'version':
      return <VersionPage key={`${at.id} ${at.version}`} workloadId={at.id} number={at.version} who={who} />;
    case 'versions':
      return <CompareVersions key={`${at.id} ${at.versions.join()}`} workloadId={at.id} numbers={at.versions} />;
    case 'islands':
      return <Islands who={who} />;
    case 'credits':
      return <CreditsPage who={who} />;
    case 'start':
      return <Start who={who} />;
    default:
      return <Unknown />;
  }
}

export function App() {
  const who = useStore(account);
  const at = useStore(route);
  const skip = (event: Event) => {
    event.preventDefault();
    document.getElementById('main')?.focus();
  };
  return (
    <>
      <a class="skip" href="#main" onClick={skip}>
        Skip to content
      </a>
      <Header who={who} at={at} />
      <ConnectionNotice />
      <main id="main" tabIndex={-1}>
        <ActionWarnings />
        {who ? <Page key={who.token} at={at} who={who} /> : <SignIn />}
      </main>
      <Announcer />
    </>
  );
}
