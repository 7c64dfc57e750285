// Fills the start form with a session's settings, after asking which version the new session starts from.
import { useState } from 'preact/hooks';
import { beginWith } from '../draft';
import { navigate, startPath } from '../route';
import { requestAgain } from '../session-request';
import type { Session } from '../types';
import { ActionDialog } from './action-dialog';
import { Option } from './option';

export function StartAgain({ session }: { session: Session }) {
  const { base_version: base, result_version: result } = session;
  const [isAsking, setAsking] = useState(false);
  const [continues, setContinues] = useState(false);
  const run = async () => {
    beginWith(requestAgain(session, continues ? result : base));
    navigate(startPath);
  };
  const options = (
    <fieldset class="options">
      <legend class="visually-hidden">Version to start from</legend>
      <Option group="base" title={`Start from version ${base} again`} isChosen={!continues} choose={() => setContinues(false)}>
        Both sessions have the same start, so you can compare their settings.
      </Option>
      <Option group="base" title={result === null ? 'Continue from the current version' : `Continue from version ${result}`} isChosen={continues} choose={() => setContinues(true)}>
        {result === null ? 'This session has no result.' : 'The new session trains this session’s result further.'}
      </Option>
    </fieldset>
  );
  return (
    <>
      <button type="button" class="button" onClick={() => setAsking(true)}>
        Start again
      </button>
      {isAsking && (
        <ActionDialog title="Start again with these settings" confirm="Review the settings" dismiss="Back" fields={options} run={run} onClose={() => setAsking(false)}>
          Choose the model version that the new session starts from.
        </ActionDialog>
      )}
    </>
  );
}
