// The way to a first session. Each step ticks itself off when the coordinator sees it done.
import type { ComponentChildren } from 'preact';
import { maySteer, mayTrain, type Account } from '../account';
import { listWorkloads } from '../calls';
import { readyCount } from '../counts';
import { plural } from '../format';
import { OFTEN, usePoll } from '../poll';
import { Link, workloadPath } from '../route';
import { loadSites } from '../sites';
import { Alert } from './alert';
import { CreateWorkload } from './create-workload';
import { Icon } from './icon';
import { InviteSite } from './invite-island';
import { SiteTable } from './site-table';
import { StartButton } from './start-button';

const DEFAULT_MIN_PARTICIPANTS = 2;

// With several workloads, the checklist follows the caller's newest.
async function load(who: Account, signal: AbortSignal) {
  const trainable = (await listWorkloads(signal)).filter(({ current_version }) => current_version !== null);
  const [workload] = trainable.filter((one) => maySteer(who, one)).sort((a, b) => b.id - a.id);
  const sites = workload ? await loadSites(workload.id, true, signal) : [];
  return { workload, sites, canStart: trainable.some((one) => mayTrain(who, one)) };
}

interface StepProps {
  number: number;
  title: string;
  state: 'done' | 'now' | 'later';
  note: ComponentChildren;
  children?: ComponentChildren;
}

function Step({ number, title, state, note, children }: StepProps) {
  return (
    <li class={`task task-${state}`} aria-current={state === 'now' ? 'step' : undefined}>
      <span class="task-mark" aria-hidden="true">
        {state === 'done' ? <Icon name="completed" /> : number}
      </span>
      <div class="task-head">
        <h3>
          {title}
          {state === 'done' && <span class="visually-hidden">, done</span>}
        </h3>
        <p class="muted">{note}</p>
      </div>
      {children && <div class="task-body">{children}</div>}
    </li>
  );
}

export function Checklist({ who }: { who: Account }) {
  const { data, error } = usePoll('checklist', (signal) => load(who, signal), () => OFTEN);
  if (!data) return <Alert error={error} />;
  const { workload, sites, canStart } = data;
  const needed = Number(workload?.training?.config?.min_participants ?? DEFAULT_MIN_PARTICIPANTS);
  const ready = readyCount(sites);
  const now = !workload ? 1 : Math.max(sites.length, ready) < needed ? 2 : ready < needed ? 3 : 4;
  const step = (number: number) => ({ number, state: number < now ? 'done' : number === now ? 'now' : 'later' }) as const;
  return (
    <section class="panel checklist" aria-labelledby="checklist-title">
      <h2 id="checklist-title" class="headline">
        Train your first model
      </h2>
      <ol>
        <Step {...step(1)} title="Create a workload" note={workload ? <Link to={workloadPath(workload.id)}>{workload.name}</Link> : 'A workload is the model that the sites train together.'}>
          {!workload && <CreateWorkload who={who} />}
        </Step>
        <Step {...step(2)} title="Invite sites" note={`Each site runs an Island, the client that trains on its data. A session needs at least ${needed}.`}>
          {workload && <InviteSite workload={workload} who={who} />}
        </Step>
        <Step {...step(3)} title="Wait for the sites to join" note={sites.length > 0 ? `${ready} of ${plural(sites.length, 'Island')} ready` : 'Each site then reports its number of examples and their labels.'}>
          {workload && sites.length > 0 && <SiteTable workloadId={workload.id} sites={sites} />}
        </Step>
        <Step {...step(4)} title="Start a session" note={now === 4 || !canStart ? 'The defaults suit a first run.' : 'A session that starts early waits for its Islands.'}>
          {canStart && <StartButton workloadId={workload?.id} isPrimary={now === 4} />}
        </Step>
      </ol>
    </section>
  );
}
