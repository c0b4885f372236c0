// What a node's disk says about it: which node it is, whether it is part of a cluster, which store and log
// are in use, and the log it left. Every crash of the first start is recognised by the order of its writes
// (cluster/formation-record.ts); a node that cannot tell stops. All of it is synchronous.

import type { Disk, NodeId, Report } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { termMax } from '../../base/terms.js';
import { checkKnownLevel, type Software } from '../../kv/format-level.js';
import type { StateMachine } from '../../kv/state-machine.js';
import type { RecoveredState } from '../../raft/types.js';
import {
  clearLog,
  firstCurrent,
  nextLogName,
  readCurrent,
  writeCurrent,
  type Current,
} from '../../storage/folder/current.js';
import {
  clearNote,
  notePath,
  readNote,
  type Damage,
  type Noted,
  type OtherHistory,
} from '../../storage/folder/damage.js';
import { openDataFolder } from '../../storage/folder/data-folder.js';
import { removeSpares } from '../../storage/wal/spares.js';
import { createWal, openWal, walExists, type LogBase, type Wal } from '../../storage/wal/wal.js';
import { encodeFormation, type Formation } from '../../wire/commands/entry-codec.js';
import { decodeMembers } from '../../wire/commands/members.js';
import {
  readFormationRecord,
  writeFormationRecord,
  type FormationRecord,
  type Membership,
} from '../cluster/formation-record.js';
import type { Member } from '../../wire/clients/answers.js';
import type { NodeConfig } from '../config/node-config.js';
import type { Diverged } from '../replica/divergence.js';
import { checkLogLevels } from '../replica/entry-checks.js';
import type { NodeEvent, ServerEnv } from '../events.js';
import { spareSegmentsMaxOf } from '../space/log-retention.js';

/** The data folder without its store and log. */
export interface Folder {
  readonly instanceId: string;
  /** Absent for a node that was never part of a cluster. */
  readonly record: FormationRecord | undefined;
  readonly current: Current;
  /** Noted by an earlier process of this node. */
  readonly damage: Damage | undefined;
}

/** A member's log, opened. */
export interface OpenedLog {
  readonly wal: Wal;
  readonly recovered: RecoveredState;
}

export interface BootOptions {
  readonly env: ServerEnv;
  /** Among the members. */
  readonly nodeId: NodeId;
  /** In the data folder, when that is another one: a name that was used before is not used as an id again. */
  readonly name?: string | undefined;
  readonly config: NodeConfig;
  readonly software: Software;
  onFailure(error: Error): void;
}

/** Entry 1 counts as written in this term; elections begin in the next. */
export const formationTerm = 1;

/**
 * Reads who this node is and what is in use, and removes what is left of a log that is not. Throws `IDENTITY`
 * (folder of another node or cluster), `FORMAT` (the software is too old), `DIVERGED`, `CORRUPT` or `DISK`.
 */
export function openFolder({ env, nodeId, name = nodeId, software }: BootOptions): Folder {
  const { disk, entropy } = env;
  const { instanceId } = openDataFolder({ disk, nodeId: name, entropy });
  const record = readFormationRecord(disk);
  const isFounder = record?.formation.members.some((member) => member.instanceId === instanceId);
  if (record !== undefined && record.memberId === undefined && isFounder === false) {
    throw new KvorumError(
      'CORRUPT',
      'identity.json and cluster.json are not of the same node: restore the folder, or replace the member',
    );
  }
  if (record !== undefined) {
    checkKnownLevel(record.formation.formatLevel, software, 'the cluster was formed at');
  }
  const inUse = readCurrent(disk);
  // To guess would be to remove the other log, which may be the one that others rely on.
  if (inUse === undefined && record?.namesPair === true)
    throw lost('current.json', 'cluster.json', undefined);
  const current = inUse ?? firstCurrent;
  const noted = readNote(disk, current);
  if (noted === undefined) clearNote(disk);
  const damage = damageNoted(disk, current, noted);
  clearLog(disk, nextLogName(current));
  // Not only when the log is opened: the store is opened before it, and on a full disk needs their room.
  removeSpares(disk, current.log);
  return { instanceId, record, current, damage };
}

/** A member with another history does not run until somebody has decided which one counts. */
function damageNoted(disk: Disk, current: Current, noted: Noted | undefined): Damage | undefined {
  if (noted?.what !== 'history') return noted;
  if (walExists(disk, current.log)) throw undecided(noted);
  const message = `its log, of another history than that of the other members, was removed`;
  return { what: 'store', name: current.store, message };
}

function undecided({ name, message }: OtherHistory): KvorumError {
  const others = `remove its folder ${name} to take the data of the other members`;
  const own = `or the file ${notePath} to start with its own once the other members have that again`;
  return new KvorumError('DIVERGED', `this node stopped and stays so: ${message}; then ${others}, ${own}`, {
    details: { diverged: 'history' satisfies Diverged },
  });
}

/**
 * Opens the log of a node that is, or was about to become, a member; `undefined` for one that never was. The
 * state machine is loaded: the log must reach its applied index. Throws as `openWal` does, and `CORRUPT` when
 * a part of the folder is gone.
 */
export function openFolderLog(
  options: BootOptions,
  { record, current }: Folder,
  stateMachine: StateMachine,
): OpenedLog | undefined {
  const hasLog = walExists(options.env.disk, current.log);
  if (record === undefined) {
    if (hasLog || stateMachine.appliedIndex > 0)
      throw lost('cluster.json', 'the log or the store', undefined);
    return undefined;
  }
  if (record.state === 'forming') {
    return finishForming(options, record, current, stateMachine, hasLog);
  }
  if (!hasLog) throw lost('the log', 'cluster.json', current.log);
  return openLog(options, record.formation, current, stateMachine.appliedIndex);
}

/** Makes this node a member on disk: durable when it returns. The node was not part of a cluster before. */
export function formOnDisk(
  options: BootOptions,
  membership: Membership,
  current: Current,
  stateMachine: StateMachine,
): OpenedLog {
  writeFormationRecord(options.env.disk, { state: 'forming', ...membership });
  return finishForming(options, membership, current, stateMachine, false);
}

/**
 * Makes the log that will take the place of the one in use: durable when it returns, and not in use yet.
 * Without a base it begins with the formation.
 */
export function makeNextLog(
  options: BootOptions,
  formation: Formation,
  current: Current,
  hardState: RecoveredState['hardState'],
  base: LogBase | undefined,
): string {
  const directory = nextLogName(current);
  clearLog(options.env.disk, directory);
  const entries = base === undefined ? [formationEntry(formation)] : [];
  createWal(segmentOptions(options, formation, directory), { hardState, entries }, base);
  return directory;
}

/** Opens the log in use. Throws `FORMAT`, `CORRUPT`, `IDENTITY` or `DISK`. */
export function openLog(
  options: BootOptions,
  formation: Formation,
  { log: directory }: Current,
  appliedIndexFloor: number,
): OpenedLog {
  const { env, config, software, onFailure } = options;
  const { wal, recovered } = openWal({
    ...segmentOptions(options, formation, directory),
    clock: env.clock,
    timers: env.timers,
    report: env.report,
    quotaBytes: config.wal.quotaBytes,
    spareSegmentsMax: spareSegmentsMaxOf(config),
    recentEntriesBytesMax: config.raft.entryCacheBytesMax,
    appliedIndexFloor,
    onFailure,
  });
  const { currentTerm } = recovered.hardState;
  if (currentTerm > termMax) {
    // Repaired as damage is: with the largest term that the others know.
    wal.close(() => undefined);
    const message = `the log says that this node is in term ${currentTerm}; no term is above ${termMax}`;
    throw new KvorumError('CORRUPT', message, { details: { file: directory } });
  }
  checkLogLevels(recovered.log.recentEntries, software);
  return { wal, recovered };
}

function finishForming(
  options: BootOptions,
  membership: Membership,
  current: Current,
  stateMachine: StateMachine,
  hasLog: boolean,
): OpenedLog {
  const { formation } = membership;
  if (!hasLog) {
    // After a restore the store holds what the log begins after, and the formation is no entry of it.
    const { appliedIndex: index, appliedTerm: term } = stateMachine;
    const base = index > 0 ? { index, term } : undefined;
    const currentTerm = Math.max(formationTerm, term);
    createWal(
      segmentOptions(options, formation, current.log),
      {
        hardState: { currentTerm, votedFor: undefined, commitIndex: base?.index ?? 1 },
        entries: base === undefined ? [formationEntry(formation)] : [],
      },
      base,
    );
  }
  // Opening makes durable what is there: of a log that an earlier process made, the system may have told and
  // not kept. The record that misses it comes after.
  const opened = openLog(options, formation, current, stateMachine.appliedIndex);
  try {
    writeCurrent(options.env.disk, current);
    writeFormationRecord(options.env.disk, { ...membership, state: 'formed', namesPair: true });
  } catch (error) {
    opened.wal.close(() => undefined);
    throw error;
  }
  return opened;
}

function formationEntry(formation: Formation): RecoveredState['log']['recentEntries'][number] {
  return { index: 1, term: formationTerm, kind: 'configuration', payload: encodeFormation(formation) };
}

function segmentOptions(
  { env, nodeId, name = nodeId, config }: BootOptions,
  { clusterId }: Formation,
  directory: string,
): Parameters<typeof createWal>[0] {
  const { disk, entropy } = env;
  return { disk, directory, entropy, clusterId, nodeId: name, segmentBytes: config.wal.segmentBytes };
}

/** `file`: the part of the folder that the others can give back. */
function lost(what: string, present: string, file: string | undefined): KvorumError {
  const message = `${what} is missing from the data folder while ${present} is there`;
  const advice = file === undefined ? ': restore the folder, or replace the member' : '';
  return new KvorumError('CORRUPT', message + advice, { details: { file } });
}

/**
 * The cluster file only forms a cluster: later it says where members are now, and must still say who they
 * are.
 */
export function reportDifferences(
  report: Report<NodeEvent>,
  file: readonly Member[],
  { formation, members, admits }: Pick<FormationRecord, 'formation' | 'members' | 'admits'>,
): void {
  const known = members === undefined ? formation : decodeMembers(members.payload);
  for (const { nodeId, address } of file) {
    const member = known.members.find((candidate) => candidate.nodeId === nodeId);
    if (member === undefined) {
      if (admits?.includes(nodeId) === true) continue;
      report({ kind: 'fileListsNoMember', nodeId });
    } else if (member.address !== address) {
      report({ kind: 'fileMovesMember', nodeId, file: address, formed: member.address });
    }
  }
}
