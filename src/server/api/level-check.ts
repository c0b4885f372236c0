// Rejects commands that the cluster's format level does not support, before they enter the log. The state
// machine (kv/execute.ts) checks logged commands against the same levels when it applies them.

import { KvorumError } from '../../base/errors.js';
import { usesSlot, kvLimits, type ClientCommand } from '../../kv/commands.js';
import {
  findNewestFeature,
  type CommandFeature,
  type LevelGatedKind,
  type FormatSupport,
} from '../../kv/format-level.js';
import { anonymousPrincipal, type Caller } from './caller.js';

/**
 * Returns the error for a command that this format level does not support, or `undefined`. `isNewest` means
 * that the cluster has acknowledged no level above `formatLevel`. A new leader can be sure of this only after
 * it has applied everything committed before its term.
 */
export function checkCommandLevel(
  command: ClientCommand,
  formatLevel: number,
  isNewest: boolean,
  { commandLevels }: FormatSupport,
): KvorumError | undefined {
  // The client uses a session slot (a short session id), which only an upgraded cluster hands out. So the
  // cluster's level has been upgraded and this node is stale. This is true even with `isNewest`, because the
  // node may have been deposed without noticing. The error is retryable, since `UNSUPPORTED` would fail the
  // write permanently.
  if (formatLevel < commandLevels.sessionSlot && usesSlot(command.session)) {
    return new KvorumError(
      'UNAVAILABLE',
      `short session IDs (session slots) need format level ${commandLevels.sessionSlot}, but this node is still at level ${formatLevel}; retry`,
    );
  }
  const part = findNewestFeature(command, commandLevels);
  const needed = commandLevels[part];
  if (needed <= formatLevel) return undefined;
  if (isNewest) return unsupportedError(part);
  return new KvorumError(
    'UNAVAILABLE',
    `${describeFeature(part)} needs format level ${needed}, and the new leader has not confirmed the format level yet; retry`,
  );
}

/**
 * Returns a retryable error for an authenticated caller while the format level is unconfirmed, or
 * `undefined`. See `checkCommandLevel` for `isNewest`. A new leader does not know yet whether commands carry
 * their principal, and a command without one would be denied access to its caller's own session.
 */
export function checkPrincipalLevel(
  { principal }: Pick<Caller, 'principal'>,
  formatLevel: number,
  isNewest: boolean,
  { commandLevels }: FormatSupport,
): KvorumError | undefined {
  if (isNewest || principal === anonymousPrincipal || commandLevels.principal <= formatLevel) return undefined;
  return new KvorumError('UNAVAILABLE', 'the new leader has not confirmed the format level yet; retry');
}

/**
 * The error for a command that needs a format upgrade, whether it was detected before proposing or in apply.
 */
export function unsupportedError(part: LevelGatedKind): KvorumError {
  return new KvorumError(
    'UNSUPPORTED',
    `the cluster's format level does not support ${describeFeature(part)} yet: run kvorum upgrade once every member runs the newer version`,
  );
}

const featureDescriptions: Readonly<Record<CommandFeature, string>> = {
  putWithLease: 'a put with a lease',
  guard: 'a write with a guard',
  etcdOption: `a value over ${kvLimits.valueBytesMax} bytes or an option of the etcd API`,
  slidingLogin: 'extending a login',
  forcedAccess: 'forcing an access change',
  ttlLease: 'a TTL lease or an increment step with a TTL',
  longTtl: 'a TTL of more than 30 days',
  boundedIncrement: 'an increment with min or max',
};

function describeFeature(part: LevelGatedKind): string {
  return part in featureDescriptions ? featureDescriptions[part as CommandFeature] : `the operation ${part}`;
}
