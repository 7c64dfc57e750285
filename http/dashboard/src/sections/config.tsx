// The config that the session runs with: what was given, completed by defaults.
import { account, mayCreate } from '../account';
import { getWorkload } from '../calls';
import { useServerUrl } from '../server-url';
import { Command } from '../components/command';
import { Icon } from '../components/icon';
import { Panel } from '../components/panel';
import { SettingsText } from '../components/settings-text';
import { labelOf } from '../config-labels';
import { applicableConfig, configWords } from '../config-words';
import { SELDOM, usePoll } from '../poll';
import { fileName, saveJson } from '../save';
import { requestOf } from '../session-request';
import { useStore } from '../store';
import type { SectionProps } from './section';

const START = 'To start a session from the file';

export function ConfigList({ session }: SectionProps) {
  const who = useStore(account)!;
  const url = useServerUrl();
  const { data: workload } = usePoll(`workload of ${session.id}`, (signal) => getWorkload(session.workload_id, signal), () => SELDOM);
  const keys = Object.keys(applicableConfig(session.config, workload?.training?.recipe)).sort((a, b) => labelOf(a).localeCompare(labelOf(b)));
  return (
    <Panel id="config" title="Config" note="The settings that apply, including defaults">
      <SettingsText note={session.settings_note} />
      <dl class="config">
        {keys.map((key) => (
          <div key={key}>
            <dt title={key}>{labelOf(key)}</dt>
            <dd>{configWords(key, session.config[key])}</dd>
          </div>
        ))}
      </dl>
      <p class="below">
        <button type="button" class="button small" onClick={() => saveJson(JSON.stringify(requestOf(session), null, 2), session.name)}>
          <Icon name="download" />
          Save settings
        </button>
      </p>
      {url && mayCreate(who) && (
        <>
          <p class="note below">{START}:</p>
          <Command label={START}>{`fed session start --config @${fileName(session.name)}.json --url ${url}`}</Command>
        </>
      )}
    </Panel>
  );
}
