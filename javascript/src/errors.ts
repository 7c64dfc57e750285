import type { PauseReason } from './types.js';

/** Reports a mistake in the app that retrying cannot fix. */
export class UsageError extends Error {
  override name = 'UsageError';
}

/** Reports an error response. `code` is a SQLSTATE or the reason for a rejection. */
export class CoordinatorError extends Error {
  override name = 'CoordinatorError';

  constructor(message: string, readonly status: number, readonly code: string, readonly retryAfterSeconds: number) {
    super(message);
  }
}

/** Interrupts the work until its cause is gone. */
export class Paused extends Error {
  constructor(readonly reason: PauseReason, message: string, cause?: unknown) {
    super(message, { cause });
  }
}

/** Declines a task. The message is sent. The cause stays on the device, because it may quote the user's data. */
export class Declined extends Error {}

export const toError = (thrown: unknown): Error => (thrown instanceof Error ? thrown : new Error(String(thrown)));
