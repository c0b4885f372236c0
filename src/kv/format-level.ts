// Format levels: the replicated state has a number, and every command belongs to the level that introduced
// it. A cluster takes a command only once `raiseFormat` has brought its state to that level, which every
// member's software must know by then. A level that was released never changes what it means, and the level
// of a command never changes: replicas of different versions judge by both.

import { KvorumError } from '../base/errors.js';
import type { ClientCommand, ClientOperation, Command, TransactionOperation } from './commands.js';

/** What a command of a kind may have since a later level than its kind. */
export type LaterPart = 'putWithLease' | 'guard';

/**
 * What can be refused for the level of the state: the operations of clients and their later parts, the
 * commands of leaders.
 */
export type LevelledKind = ClientOperation['kind'] | LaterPart | Exclude<Command['kind'], 'client'>;

/**
 * `principal`: what the leader adds to a command. Below its level it adds none, and refuses nothing.
 * `sessionSlot`: what a session is given when it is opened, and commands that name it by that.
 * `deadlinePages`: how the deadlines of leases that are kept are stored.
 * `distinctKeys`: a key counts once towards the limit of a transaction, however often it is used.
 */
export type CommandLevels = Readonly<
  Record<LevelledKind | 'principal' | 'sessionSlot' | 'deadlinePages' | 'distinctKeys', number>
>;

/** The levels that this software reads and writes. */
export const formatLevels = { min: 1, max: 7 } as const;

/**
 * Software of a lower level takes the members of the formation for those of all times. Entries about the
 * members are of no level themselves: whoever is lost must be replaceable before the cluster is raised.
 */
export const memberChangesLevel = 5;

/** The level that introduced each command. Levels of a kind are the same in all software that knows it. */
export const commandLevels: CommandLevels = {
  put: 1,
  delete: 1,
  deleteRange: 1,
  closeSession: 1,
  transaction: 2,
  compact: 2,
  grantLease: 3,
  keepLeases: 3,
  revokeLease: 3,
  putWithLease: 3,
  guard: 3,
  principal: 4,
  sessionSlot: 6,
  deadlinePages: 6,
  distinctKeys: 7,
  raiseRevision: 7,
  expireTables: 1,
  raiseFormat: 1,
  compactHistory: 2,
  expireLeases: 3,
};

/** What a process can work with: its own constants, or others where a test lets versions meet. */
export interface Software {
  /** A state of a higher level is not touched. */
  readonly formatLevelMax: number;
  readonly commandLevels: CommandLevels;
}

export const thisSoftware: Software = { formatLevelMax: formatLevels.max, commandLevels };

/**
 * What of a command came latest, by which the level is judged that it needs: its kind, or something that
 * commands of the kind may have since.
 */
export function newestPartOf(
  { operation, guard }: Pick<ClientCommand, 'operation' | 'guard'>,
  levels: CommandLevels = commandLevels,
): LevelledKind {
  let newest: LevelledKind = operation.kind;
  if (putsWithLease(operation) && levels.putWithLease > levels[newest]) newest = 'putWithLease';
  if (guard !== undefined && levels.guard > levels[newest]) newest = 'guard';
  return newest;
}

function putsWithLease(operation: ClientOperation): boolean {
  if (operation.kind === 'transaction') return hasLeases(operation);
  return operation.kind === 'put' && operation.leaseId !== undefined;
}

function hasLeases({ success, failure }: TransactionOperation): boolean {
  for (const steps of [success, failure]) {
    for (const step of steps) {
      if (step.kind === 'transaction') {
        if (hasLeases(step)) return true;
      } else if ('leaseId' in step && step.leaseId !== undefined) {
        return true;
      }
    }
  }
  return false;
}

/**
 * Throws `FORMAT` for a level above the software's: no damage, and nothing is repaired. `what`: the part of
 * the message before the level.
 */
export function checkKnownLevel(
  level: number,
  { formatLevelMax }: Pick<Software, 'formatLevelMax'>,
  what: string,
): void {
  if (level <= formatLevelMax) return;
  throw new KvorumError(
    'FORMAT',
    `${what} format level ${level}; this version of kvorum knows ${formatLevelMax}: upgrade this node`,
    { details: { formatLevel: level, formatLevelMax } },
  );
}
