// The coordinator's warnings about the user's last action. They stay until the user leaves the page.
import { account } from './account';
import { route } from './route';
import { Store } from './store';

export interface Warning {
  message: string;
  details: string | null;
  hint: string | null;
}

interface Answer {
  warnings?: Warning[];
  notice_details?: { text: string }[];
}

export const warnings = new Store<Warning[]>([]);

route.subscribe(() => warnings.set([]));
account.subscribe(() => warnings.set([]));

// A session's page shows its notices, so warnings that repeat one are left out.
export function warningsIn(answer: unknown): Warning[] {
  const { warnings: all = [], notice_details: notices = [] } = (answer ?? {}) as Answer;
  const isNew = ({ message, details }: Warning) => !notices.some(({ text }) => `${message} ${details}`.includes(text));
  return all.filter(isNew);
}

export const showWarnings = (answer: unknown): void => warnings.set(warningsIn(answer));
