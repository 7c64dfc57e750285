// The form's settings as a file, in and out.
import { useState } from 'preact/hooks';
import { announce } from '../announce';
import { describe } from '../api';
import { listWords } from '../format';
import { saveJson } from '../save';
import { readRequest, type SessionRequest } from '../session-request';
import { FileButton } from './file-button';

interface Props {
  fill: (request: SessionRequest) => string[]; // answers keys that this server does not have
  write: () => string | undefined; // nothing while something cannot be read
}

export function SettingsFile({ fill, write }: Props) {
  const [problem, setProblem] = useState<string>();
  const read = (text: string) => {
    try {
      const unknown = fill(readRequest(text));
      setProblem(unknown.length > 0 ? `This coordinator does not support ${listWords(unknown)}. The other settings were loaded.` : undefined);
      announce(['Settings loaded.']);
    } catch (error) {
      setProblem(describe(error));
    }
  };
  const keep = () => {
    const json = write();
    setProblem(json === undefined ? 'Correct the highlighted fields first.' : undefined);
    if (json !== undefined) saveJson(json, 'session');
  };
  return (
    <>
      <div class="buttons">
        <FileButton onText={read} onProblem={setProblem}>
          Load settings …
        </FileButton>
        <button type="button" class="button" onClick={keep}>
          Save settings
        </button>
      </div>
      {problem && (
        <p class="notice" role="alert">
          {problem}
        </p>
      )}
    </>
  );
}
