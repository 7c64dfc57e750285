export { CoordinatorError, UsageError } from './errors.js';
export { Island } from './island.js';
export type * from './types.js';
