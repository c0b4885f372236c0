// `requiredRights` computes the rights that a request or stream requires, regardless of its protocol and its
// caller. The result depends only on the request, so a transaction requires the rights of both branches.
// Anything that reveals a key's value or metadata requires read access, even as part of a write.

import { assertNever } from '../../base/assert.js';
import { prefixEnd, type ByteString } from '../../base/bytes.js';
import type { AdminVerb } from '../../kv/access/model.js';
import type { ClientCommand, ClientOperation, KeySpan, TransactionStep } from '../../kv/commands.js';
import { backupTopic } from '../../wire/clients/backups.js';
import type { OpenStream } from '../../wire/clients/requests.js';
import { scrubTopic } from '../../wire/clients/scrubs.js';
import { decodeWatchRequest, watchTopic } from '../../wire/clients/watches.js';
import { decodeClientCommand } from '../../wire/commands/command-codec.js';
import { decodeTransaction } from '../../wire/commands/transactions.js';
import type { RequestFrame } from '../api/dispatcher.js';
import { isRequestRecordPut, requestRecordsPrefix, type WrittenSpan } from './request-records.js';

/** A right on a range. A single key is the range that ends just after it. */
export interface KeyRight extends WrittenSpan {
  readonly right: 'read' | 'write';
  /** The range is a single key, so a check need not read `end`. */
  readonly isSingleKey?: boolean;
}

/** `anyone` includes callers without credentials or without a matching user. `user` is any existing user. */
export type Privilege = 'anyone' | 'user' | AdminVerb | 'root';

export interface Rights {
  /** The kind of frame or operation, or the topic of a stream. */
  readonly operation: string;
  readonly privilege: Privilege;
  readonly keys: readonly KeyRight[];
}

type StreamRequest = Pick<OpenStream, 'kind' | 'topic' | 'argument'>;

/** A write may be given as its frame or, to save decoding it twice, as its command. */
export type AccessRequest = RequestFrame | StreamRequest | ClientCommand;

const noKeys: readonly KeyRight[] = [];

/** Throws a `KvorumError` for a malformed command, transaction or watch. */
export function requiredRights(request: AccessRequest): Rights {
  const operation = request.kind;
  switch (request.kind) {
    case 'client':
      return requiredCommandRights(request);
    case 'write':
      return requiredCommandRights(decodeClientCommand(request.command));
    case 'openStream':
      return requiredStreamRights(request);
    case 'get':
    case 'history':
      return { operation, privilege: 'user', keys: [keyRight('read', request.key)] };
    case 'range':
    case 'count':
    case 'changes':
      return { operation, privilege: 'user', keys: [spanRight('read', request)] };
    case 'readTransaction':
      return { operation, privilege: 'user', keys: addStepRights([], decodeTransaction(request.transaction)) };
    case 'leaseTimes':
      return { operation, privilege: 'user', keys: request.leases.map(({ key }) => keyRight('read', key)) };
    // These need no grant on keys. Access to a lease and its keys is checked when the request is served.
    case 'status':
    case 'members':
    case 'revisionAt':
    case 'leases':
    case 'leaseKeys':
    case 'whoami':
      return { operation, privilege: 'user', keys: noKeys };
    case 'explainAccess':
      return { operation, privilege: request.user === undefined ? 'user' : 'root', keys: noKeys };
    case 'inspect':
      return { operation, privilege: request.subject === 'revisionTimes' ? 'user' : 'root', keys: noKeys };
    case 'listAccess':
      return { operation, privilege: 'root', keys: noKeys };
    case 'raiseFormat':
    case 'changeMember':
      return { operation, privilege: 'operate', keys: noKeys };
    // These carry their own credential: a join token or a password.
    case 'join':
    case 'login':
      return { operation, privilege: 'anyone', keys: noKeys };
    default:
      return assertNever(request);
  }
}

function requiredStreamRights({ topic: operation, argument }: StreamRequest): Rights {
  if (operation === watchTopic) {
    const keys = decodeWatchRequest(argument).ranges.map((range) => spanRight('read', range));
    return { operation, privilege: 'user', keys };
  }
  if (operation === backupTopic) return { operation, privilege: 'backup', keys: noKeys };
  // A topic can be any string, so a topic without a rule of its own requires root.
  return { operation, privilege: operation === scrubTopic ? 'operate' : 'root', keys: noKeys };
}

function requiredCommandRights({ operation, guard }: ClientCommand): Rights {
  const keys: KeyRight[] = [];
  if (guard !== undefined) keys.push(keyRight('read', guard.key));
  return { operation: operation.kind, privilege: addOperationRights(keys, operation), keys };
}

/** Adds the operation's rights on keys, and returns the privilege that it needs. */
function addOperationRights(keys: KeyRight[], operation: ClientOperation): Privilege {
  switch (operation.kind) {
    case 'put':
    case 'delete':
    case 'deleteRange':
    case 'transaction':
      addStepRights(keys, operation);
      return 'user';
    // The state machine checks who owns the session or lease.
    case 'closeSession':
    case 'grantLease':
    case 'keepLeases':
    case 'revokeLease':
    case 'beginRevisions':
      return 'user';
    case 'compact':
    case 'raiseRevision':
      return 'operate';
    case 'changeAccess': {
      const { changes } = operation;
      return changes.length === 1 && changes[0]?.kind === 'logout' ? 'user' : 'root';
    }
    default:
      return assertNever(operation);
  }
}

function addStepRights(keys: KeyRight[], step: TransactionStep): KeyRight[] {
  switch (step.kind) {
    case 'put':
    case 'delete':
      keys.push(markRequestRecordWrite(keyRight('write', step.key), step));
      // A failed condition returns the entry.
      if (step.condition !== undefined) keys.push(keyRight('read', step.key));
      break;
    case 'mutate':
      // The result holds the new value. Without a read check, an empty append would reveal the value.
      keys.push(keyRight('write', step.key), keyRight('read', step.key));
      break;
    case 'putStamped':
      keys.push({ right: 'write', start: step.prefix, end: prefixEnd(step.prefix) });
      break;
    case 'deleteRange':
      keys.push(markRequestRecordWrite(spanRight('write', step), step));
      break;
    case 'get':
      keys.push(keyRight('read', step.key));
      break;
    case 'range':
      keys.push(spanRight('read', step));
      break;
    case 'readable':
      break;
    case 'transaction':
      for (const { of } of step.compare)
        keys.push(typeof of === 'string' ? keyRight('read', of) : spanRight('read', of));
      for (const inner of step.success) addStepRights(keys, inner);
      for (const inner of step.failure) addStepRights(keys, inner);
      break;
    default:
      assertNever(step);
  }
  return keys;
}

function markRequestRecordWrite(right: KeyRight, step: TransactionStep): KeyRight {
  if (!right.start.startsWith(requestRecordsPrefix)) return right;
  if (step.kind !== 'put') return { ...right, requestRecordWrite: 'delete' };
  return isRequestRecordPut(step) ? { ...right, requestRecordWrite: 'put' } : right;
}

function keyRight(right: KeyRight['right'], key: ByteString): KeyRight {
  return { right, start: key, end: `${key}\0`, isSingleKey: true };
}

function spanRight(right: KeyRight['right'], { start, end }: KeySpan): KeyRight {
  return { right, start, end, isSingleKey: false };
}
