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
  const [isFromBase, setFromBase] = useState(true);
  const run = async () => {
    beginWith(requestAgain(session, isFromBase ? base : result));
    navigate(startPath);
  };
  const option = (fromBase: boolean, title: string) => ({
    group: 'base',
    title,
    isChosen: fromBase === isFromBase,
    choose: () => setFromBase(fromBase),
  });
  const options = (
    <fieldset class="options">
      <legend class="visually-hidden">Version to start from</legend>
      <Option {...option(true, `Start from version ${base} again`)}>
        Both sessions have the same start, so you can compare their settings.
      </Option>
      <Option {...option(false, result === null ? 'Start from the current version' : `Start from version ${result}`)}>
        {result === null ? 'The rounds of this session are not used.' : 'The new session trains this result further.'}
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
