// The model that each workload has in use, with its figure. The most recently published ones lead.
import { listCurrent } from '../calls';
import { plural } from '../format';
import { SELDOM, usePoll, useRefreshed } from '../poll';
import { Link, versionPath, workloadsPath } from '../route';
import { VersionResult } from './verdict';

const MAX_SHOWN = 8; // more would push the sessions off the screen

// The models are loaded again when the mark changes.
export function CurrentModels({ mark }: { mark: string }) {
  const { data = [], refresh } = usePoll('current models', listCurrent, () => SELDOM);
  useRefreshed(mark, refresh);
  if (data.length === 0) return null;
  const newest = [...data].sort((a, b) => Date.parse(b.published_at!) - Date.parse(a.published_at!));
  return (
    <section class="panel summary" aria-labelledby="models-in-use">
      <h2 id="models-in-use">Models in use</h2>
      <ul class="cards">
        {newest.slice(0, MAX_SHOWN).map((model) => (
          <li key={model.version_id} class="card">
            <Link to={versionPath(model.workload_id, model.version)}>{model.workload}, version {model.version}</Link>
            <p><VersionResult version={model} inHistory /></p>
          </li>
        ))}
      </ul>
      {data.length > MAX_SHOWN && <Link to={workloadsPath}>{plural(data.length - MAX_SHOWN, 'more model')}</Link>}
    </section>
  );
}
