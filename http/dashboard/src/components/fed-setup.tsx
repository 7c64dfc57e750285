// What a machine needs once before the commands of these pages work there.
import type { Account } from '../account';
import { getAddress, hasInstaller } from '../calls';
import { setupCommand } from '../commands';
import { useOnce } from '../poll';
import { lastingUrl } from '../server-url';
import { Alert } from './alert';
import { Command, CopyButton } from './command';

export function FedSetup({ who }: { who: Account }) {
  const { data: reach, error } = useOnce('reach', async () => {
    const [{ url, ca }, installer] = await Promise.all([getAddress(), hasInstaller()]);
    return { url: lastingUrl(url), ca, hasInstaller: installer };
  });
  return (
    <details class="prose setup">
      <summary>Set up fed on your machine first</summary>
      <Alert error={error} />
      {reach && (
        <>
          <p>
            {reach.hasInstaller ? 'Run this once in a terminal. It installs fed and logs you in.' : 'Install fed, which your administrator provides. Then run this once in a terminal to log in.'} Paste your token when it asks.{' '}
            <CopyButton text={who.token}>Copy my token</CopyButton>
          </p>
          <Command label="Set up fed">{setupCommand(reach)}</Command>
        </>
      )}
    </details>
  );
}
