// The coordinator's address for commands.
import { getAddress } from './calls';
import { serverUrl } from './commands';
import { useOnce } from './poll';

// A page without TLS is on a port that changes at each start, so commands and saved logins use the public address.
export const lastingUrl = (publicUrl: string | null): string =>
  (location.protocol === 'http:' && publicUrl) || serverUrl();

// Returns undefined while the address is being loaded, so that nobody copies a command with the wrong one.
export function useServerUrl(): string | undefined {
  const isPlain = location.protocol === 'http:';
  const { data, error } = useOnce('address', async () => (isPlain ? (await getAddress()).url : null));
  return isPlain && data === undefined && !error ? undefined : lastingUrl(data ?? null);
}
