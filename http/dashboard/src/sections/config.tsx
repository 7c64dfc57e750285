// The config that the session runs with: what was given, completed by defaults.
import { getWorkload } from '../calls';
import { quoted } from '../commands';
import { useServerUrl } from '../server-url';
import { Icon } from '../components/icon';
import { Panel } from '../components/panel';
import { SettingsText } from '../components/settings-text';
import { labelOf } from '../config-labels';
import { applicableConfig, configWords } from '../config-words';
import { SELDOM, usePoll } from '../poll';
import { fileName, saveJson } from '../save';
import { requestOf } from '../session-request';
import type { SectionProps } from './section';

export function ConfigList({ session }: SectionProps) {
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
      <p class="note" hidden={!url}>
        To start a session from the file: <code>{`fed session start --config ${quoted(`@${fileName(session.name)}.json`)} --url ${url}`}</code>
      </p>
    </Panel>
  );
}
