// Access checks for tests of single services, as in a cluster that has never used access control.

import type { AccessChecks } from '../../../src/server/api/access-checks.js';
import { mayUseOwned } from '../../../src/kv/tables/owner.js';
import { anonymousPrincipal } from '../../../src/server/api/caller.js';

export function unexpected(): never {
  throw new Error('access control is off in this test');
}

export const openAccess: AccessChecks = {
  accessRevision: 0,
  isAllowed: () => true,
  request: unexpected,
  onWriteApplied: () => undefined,
  maySeeLease: (principal, { owner }) =>
    mayUseOwned(owner, principal === anonymousPrincipal ? undefined : principal.name),
  query: unexpected,
};
