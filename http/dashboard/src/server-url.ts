// The coordinator's address for commands.
import { getAddress } from './calls';
import { serverUrl } from './commands';
import { useOnce } from './poll';

// A page without TLS is on a port that changes at each start, so commands and saved logins use the public address.
export const lastingUrl = (publicUrl: string | null): string =>
  (location.protocol === 'http:' && publicUrl) || serverUrl();

export function useServerUrl(): string {
  const { data } = useOnce('address', async () => (location.protocol === 'http:' ? (await getAddress()).url : null));
  return lastingUrl(data ?? null);
}
