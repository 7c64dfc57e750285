import { UsageError } from './errors.js';

// A test compares this with package.json, which bundlers do not all let a module import.
const VERSION = '0.12.0';

/** Throws if the coordinator's major and minor version are below the package's. */
export function checkCoordinatorVersion(version: string): void {
  const [major = 0, minor = 0] = version.split('.').map(Number);
  const [ownMajor = 0, ownMinor = 0] = VERSION.split('.').map(Number);
  if (major < ownMajor || (major === ownMajor && minor < ownMinor)) {
    throw new UsageError(
      `the coordinator runs version ${version}, which is older than this package (${VERSION}); `
        + 'ask its administrator to upgrade it first',
    );
  }
}
