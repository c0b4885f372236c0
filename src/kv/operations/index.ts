// The registry of client operations and leader commands. The types require exactly one rule per kind. Other
// code looks up an operation's properties here instead of switching on its kind.

import type { ByteString } from '../../base/bytes.js';
import type { ClientOperation, LeaderCommand } from '../commands.js';
import { changeAccess } from './access/change-access.js';
import { login } from './access/login.js';
import { expireTables } from './cluster/expire-tables.js';
import { beginRevisions } from './cluster/begin-revisions.js';
import { compact, compactHistory } from './cluster/compact.js';
import { upgradeFormat } from './cluster/raise-format.js';
import { bumpRevision } from './cluster/raise-revision.js';
import { deleteKey } from './keys/delete.js';
import { deleteRange } from './keys/delete-range.js';
import { put } from './keys/put.js';
import { ageTtlLeases } from './leases/age-ttl-leases.js';
import { expireLeases } from './leases/expire-leases.js';
import { grantLease } from './leases/grant-lease.js';
import { renewLeases } from './leases/renew-leases.js';
import { revokeLease } from './leases/revoke-lease.js';
import type { LeaderCommandRule, OperationRule, TouchedKeyVisitor } from './rule.js';
import { closeSession } from './sessions/close-session.js';
import { transaction } from './transactions/transaction.js';

type OperationKind = ClientOperation['kind'];
type LeaderCommandKind = LeaderCommand['kind'];

const operations = {
  put,
  delete: deleteKey,
  deleteRange,
  closeSession,
  transaction,
  compact,
  raiseRevision: bumpRevision,
  beginRevisions,
  grantLease,
  keepLeases: renewLeases,
  revokeLease,
  changeAccess,
} satisfies {
  [K in OperationKind]: OperationRule<Extract<ClientOperation, { kind: K }>>;
};

const leaderCommands = {
  expireTables,
  raiseFormat: upgradeFormat,
  compactHistory,
  expireLeases,
  ageTtlLeases,
  countOutage: ageTtlLeases,
  login,
} satisfies {
  [K in LeaderCommandKind]: LeaderCommandRule<Extract<LeaderCommand, { kind: K }>>;
};

/** The rule of each operation. A rule must be called only with operations of its own kind. */
export const operationRules: Readonly<Record<OperationKind, OperationRule<ClientOperation>>> = operations;

export const leaderCommandRules: Readonly<Record<LeaderCommandKind, LeaderCommandRule<LeaderCommand>>> = leaderCommands;

/** Visits every key and range that an operation may read or write. */
export function visitTouchedKeys(operation: ClientOperation, visitor: TouchedKeyVisitor): void {
  operationRules[operation.kind].visitKeys(operation, visitor);
}

/** The one key that an operation touches; `undefined` when it touches more, a range, or nothing. */
export function findSingleKey(operation: ClientOperation): ByteString | undefined {
  let onlyKey: ByteString | undefined;
  let touched = 0;
  visitTouchedKeys(operation, {
    visitKey: (_access, key) => {
      onlyKey = key;
      touched++;
    },
    visitRange: () => {
      touched = Infinity;
    },
  });
  return touched === 1 ? onlyKey : undefined;
}
