// To which field of the start form an error of the server belongs.
import { ApiError, describe } from './api';

export interface FieldError {
  field: string | null; // null: to the form as a whole
  text: string;
}

export function fieldError(error: unknown, fields: ReadonlySet<string>, baseVersion?: string): FieldError {
  const text = describe(error);
  if (!(error instanceof ApiError)) return { field: null, text };
  // An error about a version names the version, and not the key that has chosen it.
  if (baseVersion && /\bversion "?([^\s"]+)/.exec(error.message)?.[1] === baseVersion) return { field: 'base_version', text };
  // An error about a config key or an argument quotes its name first.
  const field = /"([^"]+)"/.exec(error.message)?.[1];
  return { field: field !== undefined && fields.has(field) ? field : null, text };
}
