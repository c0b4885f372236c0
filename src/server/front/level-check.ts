// What the format level of the cluster does not know yet: how the door finds it, before it gets into the log,
// and how its caller is told. What is in the log is judged in apply (kv/execute.ts), by the same numbers.

import { KvorumError } from '../../base/errors.js';
import { isBySlot, type ClientCommand } from '../../kv/commands.js';
import { newestPartOf, type LaterPart, type LevelledKind, type Software } from '../../kv/format-level.js';
import { anonymous, type Caller } from './caller.js';

/**
 * Why a command cannot be taken at this level of the state; `undefined` when it can. `isNewest`: no higher
 * one was acknowledged, which a new leader knows only when it has applied all that was committed before it.
 */
export function refuseByLevel(
  command: ClientCommand,
  formatLevel: number,
  isNewest: boolean,
  { commandLevels }: Software,
): KvorumError | undefined {
  // Its client was told the slot, so the level was raised and this node is behind, even where it takes its
  // level for the newest: it was replaced, and has not heard of it. `UNSUPPORTED` would end the write.
  if (formatLevel < commandLevels.sessionSlot && isBySlot(command.session)) {
    const fact = `a session by slot needs format level ${commandLevels.sessionSlot}`;
    return new KvorumError('UNAVAILABLE', `${fact}, and this node is still at ${formatLevel}; try again`);
  }
  const part = newestPartOf(command, commandLevels);
  const needed = commandLevels[part];
  if (needed <= formatLevel) return undefined;
  if (isNewest) return unsupported(part);
  const fact = `${wordsFor(part)} needs format level ${needed}, and the newest level is not known yet`;
  return new KvorumError('UNAVAILABLE', `${fact}: the leader is new; try again`);
}

/**
 * Why a caller with a name has to try again; `undefined`: he has not. `isNewest`: as above. A new leader does
 * not know yet whether commands may say in whose name they are sent, and one that does not say it would be
 * refused its caller's own session.
 */
export function refuseUnnamed(
  { principal }: Pick<Caller, 'principal'>,
  formatLevel: number,
  isNewest: boolean,
  { commandLevels }: Software,
): KvorumError | undefined {
  if (isNewest || principal === anonymous || commandLevels.principal <= formatLevel) return undefined;
  const fact = 'whether the cluster knows in whose name commands are sent is not known yet';
  return new KvorumError('UNAVAILABLE', `${fact}: the leader is new; try again`);
}

/** Both at the door and in apply: the cluster must be raised before it takes this. */
export function unsupported(part: LevelledKind): KvorumError {
  const fact = `the format level of the cluster does not know ${wordsFor(part)} yet`;
  const advice = 'run kvorum upgrade once every member runs the newer version';
  return new KvorumError('UNSUPPORTED', `${fact}: ${advice}`);
}

const partWords: Readonly<Record<LaterPart, string>> = {
  putWithLease: 'a put with a lease',
  guard: 'a write with a guard',
};

function wordsFor(part: LevelledKind): string {
  return part === 'putWithLease' || part === 'guard' ? partWords[part] : `the operation ${part}`;
}
