// Who are you? A token, pasted or from a file, tried on the server before it is kept.
import { useEffect, useState } from 'preact/hooks';
import { readToken, signIn, signInNotice, VISITOR } from '../account';
import { ApiError, describe } from '../api';
import { tryToken } from '../calls';
import { Field, controlId } from '../components/field';
import { FileButton } from '../components/file-button';
import { PageTitle } from '../components/page-title';
import { useStore } from '../store';

async function check(text: string): Promise<void> {
  const who = readToken(text);
  try {
    await tryToken(who.token);
  } catch (error) {
    if (error instanceof ApiError && error.status === 403) {
      throw new Error(`The token is valid, but its role "${who.role}" cannot use the dashboard.`, { cause: error });
    }
    throw error;
  }
  signIn(who);
}

// Where the server answers without a token, too.
function Visit() {
  const [isOpen, setOpen] = useState(false);
  useEffect(() => {
    tryToken('').then(
      () => setOpen(true),
      () => undefined,
    );
  }, []);
  if (!isOpen) return null;
  return (
    <button type="button" class="button" onClick={() => signIn(VISITOR)}>
      Continue without a token
    </button>
  );
}

export function SignIn() {
  const reason = useStore(signInNotice);
  const [text, setText] = useState('');
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState<string>();

  const refuse = (words: string) => {
    setError(words);
    document.getElementById(controlId('token'))?.focus();
  };
  const submit = async (event: Event) => {
    event.preventDefault();
    if (busy) return;
    setBusy(true);
    setError(undefined);
    try {
      await check(text);
    } catch (problem) {
      setBusy(false);
      refuse(describe(problem));
    }
  };

  const take = (token: string) => {
    setError(undefined);
    setText(token);
  };

  return (
    <div class="sign-in panel">
      <PageTitle>Sign in</PageTitle>
      {reason && (
        <div class="alert" role="alert">
          {reason}
        </div>
      )}
      <form onSubmit={submit} noValidate>
        <Field
          name="token"
          label="Access token"
          error={error}
          hint="Ask an administrator for a token. Your browser keeps it only until you sign out or close the dashboard’s tabs."
          wide
        >
          {(control) => (
            <textarea
              {...control}
              class="secret"
              rows={4}
              required
              spellcheck={false}
              autocomplete="off"
              autocapitalize="off"
              value={text}
              onInput={(event) => setText(event.currentTarget.value)}
              onKeyDown={(event) => event.key === 'Enter' && !event.isComposing && submit(event)}
            />
          )}
        </Field>
        <div class="buttons spread">
          <FileButton onText={take} onProblem={refuse}>
            Choose a file …
          </FileButton>
          <button type="submit" class="button primary" aria-disabled={busy}>
            {busy ? 'Signing in …' : 'Sign in'}
          </button>
        </div>
        <Visit />
      </form>
    </div>
  );
}
