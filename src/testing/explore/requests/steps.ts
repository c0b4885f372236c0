// Reduces a request of the client's engine to a list of steps on keys, and gives it an address that does not depend on ids.

import { fromByteString, type ByteString } from '../../../base/bytes.js';
import { KvorumError } from '../../../base/errors.js';
import { escapeBytes } from '../../../base/escapes.js';
import { isRegistrationKey } from '../../../base/index-registration.js';
import type { EngineRequest, EngineResult } from '../../../client/engine/requests.js';
import { mayWrite, type ClientOperation, type TransactionStep } from '../../../kv/commands.js';
import { executedSteps } from '../../../kv/operations/transactions/walk.js';

export interface Step {
  /** Such as `put`, `increment`, `get` or `lock`. */
  readonly verb: string;
  /** A key, or the start of a range. It is empty for the steps on leases, and for calls. */
  readonly key: ByteString;
  readonly value?: Uint8Array;
  readonly leaseId?: number | undefined;
}

/** A renewal is a write too, but it says only that its instance holds a lease. A call goes to a partner, and a webhook comes from one. */
export type RequestRole = 'write' | 'read' | 'renewal' | 'call' | 'webhook';

/** Whether requests of this role are meant to change something. */
export function isAction(role: RequestRole): boolean {
  return role === 'write' || role === 'call';
}

export interface RequestSteps {
  readonly role: RequestRole;
  /** At least one. */
  readonly steps: readonly Step[];
}

const stepsPerAddressMax = 2;
const addressKeyLengthMax = 60;
const uuidPattern = /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/gi;

/** Returns `undefined` for the client's own housekeeping. */
export function toSteps(request: EngineRequest): RequestSteps | undefined {
  if (request.kind === 'write' || request.kind === 'transaction') return operationSteps(request.operation);
  if (request.kind === 'readTransaction') return nonEmpty('read', flatten(request.operation, false));
  if (request.kind === 'get' || request.kind === 'history')
    return nonEmpty('read', [{ verb: request.kind, key: request.key }]);
  if (request.kind === 'range' || request.kind === 'count' || request.kind === 'changes') {
    return nonEmpty('read', [{ verb: request.kind, key: request.start }]);
  }
  return undefined;
}

function nonEmpty(role: RequestRole, steps: readonly Step[]): RequestSteps | undefined {
  return steps.length === 0 ? undefined : { role, steps };
}

function operationSteps(operation: ClientOperation): RequestSteps | undefined {
  const { kind } = operation;
  if (kind === 'put' || kind === 'delete' || kind === 'deleteRange' || kind === 'transaction') {
    return nonEmpty('write', flatten(operation, true));
  }
  if (kind === 'keepLeases') return nonEmpty('renewal', [{ verb: 'renew a lease', key: '' }]);
  if (kind === 'revokeLease')
    return nonEmpty('write', [{ verb: 'revoke a lease', key: '', leaseId: operation.leaseId }]);
  if (kind === 'compact') return nonEmpty('write', [{ verb: 'compact the history', key: '' }]);
  const isOwnLease = kind === 'grantLease' && operation.shared !== true && operation.holdsTtlKeys !== true;
  return isOwnLease ? nonEmpty('write', [{ verb: 'take a lease', key: '', leaseId: operation.leaseId }]) : undefined;
}

/** Of a transaction that writes, it keeps only the writes. */
function flatten(step: TransactionStep, isWrite: boolean): Step[] {
  // Every put of a collection touches the registration of its indexes, which is none of the service's own steps.
  if ('key' in step && isRegistrationKey(step.key)) return [];
  switch (step.kind) {
    case 'transaction': {
      const steps = step.success.flatMap((inner) => flatten(inner, isWrite));
      return steps.length > 0 ? steps : step.failure.flatMap((inner) => flatten(inner, isWrite));
    }
    case 'put': {
      // A contender's key ends in the id of its lease.
      const isLock = step.leaseId !== undefined && step.key.endsWith(`/${step.leaseId.toString(16)}`);
      if (step.keepValue === true) return [{ verb: 'set the TTL of', key: step.key }];
      return [{ verb: isLock ? 'lock' : 'put', key: step.key, value: step.value, leaseId: step.leaseId }];
    }
    case 'putStamped':
      return [{ verb: 'putStamped', key: step.prefix, value: step.value }];
    case 'mutate':
      return [{ verb: step.how, key: step.key, value: step.operand }];
    case 'delete':
      return [{ verb: 'delete', key: step.key }];
    case 'deleteRange':
      return [{ verb: 'delete from', key: step.start }];
    case 'get':
      return isWrite ? [] : [{ verb: 'get', key: step.key }];
    case 'range':
      return isWrite ? [] : [{ verb: 'range', key: step.start }];
    case 'readable':
      return [];
  }
}

/** Whether the write was applied with the steps that `toSteps` lists. */
export function hasSucceeded(request: EngineRequest, result: EngineResult | KvorumError): boolean {
  if (result instanceof KvorumError) return false;
  if (result.kind === 'written') return result.code === 'OK';
  if (result.kind !== 'transacted' || request.kind !== 'transaction') return true;
  const { success, failure } = request.operation;
  if (result.path.charCodeAt(0) === 1) return success.some(mayWrite);
  // Some calls, such as an increment with a TTL, make the same write in both branches.
  const [wanted] = flatten(request.operation, true);
  const [made] = failure.flatMap((step) => flatten(step, true));
  return made !== undefined && made.verb !== 'lock' && made.verb === wanted?.verb && made.key === wanted.key;
}

/** A transaction can succeed and still write nothing, if its writes are in nested transactions whose conditions fail. */
export function hasSkippedAllWrites(request: EngineRequest, result: EngineResult): boolean {
  if (result.kind !== 'transacted' || request.kind !== 'transaction') return false;
  return !executedSteps(request.operation, result.path).some(mayWrite);
}

export function formatKey(key: ByteString): string {
  return escapeBytes(fromByteString(key));
}

/** Replaces UUIDs, and the words that contain a digit, by `*`. */
export function maskIds(text: string): string {
  return text
    .replace(uuidPattern, '*')
    .replace(/[a-z0-9]+/gi, (word) => (/\d/.test(word) ? '*' : word))
    .replace(/\bq\/[a-f]\//, 'q/*/');
}

/** Replaces the long words that may be random ids by `*`. Those of nanoid, for example, need not have a digit. */
export function maskRandomIds(text: string): string {
  return text.replace(/[\w-]{16,}|[0-9a-f]{8,}/g, (word) => (/\d|[A-Z]/.test(word) ? '*' : word));
}

function maskKey(key: ByteString): string {
  const printable = key.replace(/[^ -~]/g, '.');
  return maskIds(maskRandomIds(printable.replace(uuidPattern, '*')));
}

/** Names a request in a plan. It has no source line, so that a replay still works after the code was edited. */
export function toAddress(service: string, steps: readonly Step[]): string {
  const words = steps
    .slice(0, stepsPerAddressMax)
    .map(({ verb, key }) => `${verb} ${maskKey(key).slice(0, addressKeyLengthMax)}`.trim());
  return `${service}: ${words.join(', ')}`;
}
