// Reads and initializes a node's data directory: its identity, its cluster record, the store and log in use,
// and the log itself. The order of the writes (cluster/formation-record.ts) makes every crash during
// bootstrap recognizable; in any other state the node stops. All functions are synchronous.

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

/** The metadata of the data directory, without the store and the log. */
export interface Folder {
  readonly instanceId: string;
  /** Absent for a node that was never part of a cluster. */
  readonly record: FormationRecord | undefined;
  readonly current: Current;
  /** Corruption recorded by an earlier process of this node. */
  readonly damage: Damage | undefined;
}

/** A member's log, opened. */
export interface OpenedLog {
  readonly wal: Wal;
  readonly recovered: RecoveredState;
}

export interface BootOptions {
  readonly env: ServerEnv;
  /** The member id. */
  readonly nodeId: NodeId;
  /** The name in the data directory, if it differs from `nodeId`. A name is never reused as an id. */
  readonly name?: string | undefined;
  readonly config: NodeConfig;
  readonly software: Software;
  onFailure(error: Error): void;
}

/** The term of entry 1. Elections begin in the next term. */
export const formationTerm = 1;

/**
 * Reads the node's identity and the names of the store and log in use, and removes the remains of an unused
 * log. Throws `IDENTITY` (the directory belongs to another node or cluster), `FORMAT` (the software is too
 * old), `DIVERGED`, `CORRUPT` or `DISK`.
 */
export function openFolder({ env, nodeId, name = nodeId, software }: BootOptions): Folder {
  const { disk, entropy } = env;
  const { instanceId } = openDataFolder({ disk, nodeId: name, entropy });
  const record = readFormationRecord(disk);
  const isFounder = record?.formation.members.some((member) => member.instanceId === instanceId);
  if (record !== undefined && record.memberId === undefined && isFounder === false) {
    throw new KvorumError(
      'CORRUPT',
      'identity.json and cluster.json belong to different nodes: restore the data directory, or replace the member',
    );
  }
  if (record !== undefined) {
    checkKnownLevel(record.formation.formatLevel, software, 'the cluster was bootstrapped at');
  }
  const inUse = readCurrent(disk);
  // A guess would remove the other log, which may be the one that peers rely on.
  if (inUse === undefined && record?.namesPair === true)
    throw lost('current.json', 'cluster.json', undefined);
  const current = inUse ?? firstCurrent;
  const noted = readNote(disk, current);
  if (noted === undefined) clearNote(disk);
  const damage = damageNoted(disk, current, noted);
  clearLog(disk, nextLogName(current));
  // This cannot wait until the log is opened: the store opens first, and on a full disk it needs the space of
  // the spare segments.
  removeSpares(disk, current.log);
  return { instanceId, record, current, damage };
}

/** A member whose history diverged does not start until the operator has chosen which history to keep. */
function damageNoted(disk: Disk, current: Current, noted: Noted | undefined): Damage | undefined {
  if (noted?.what !== 'history') return noted;
  if (walExists(disk, current.log)) throw undecided(noted);
  const message = `its log had diverged from the other members and was removed`;
  return { what: 'store', name: current.store, message };
}

function undecided({ name, message }: OtherHistory): KvorumError {
  return new KvorumError(
    'DIVERGED',
    `this node cannot start because its log has diverged: ${message}; then remove its directory ${name} to copy the other members' data, or remove the file ${notePath} to keep its own data once the other members have it again`,
    {
      details: { diverged: 'history' satisfies Diverged },
    },
  );
}

/**
 * Opens the log of a node that is a member or was becoming one; returns `undefined` for any other node. The
 * state machine must be loaded, because the log must reach its applied index. Throws as `openWal` does, and
 * `CORRUPT` if part of the data directory is missing.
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

/** Durably initializes an empty node's data directory as that of a member. */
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
 * Durably creates the log that will replace the current one, without switching to it. Without a `base` it
 * begins with the bootstrap entry.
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
    // Treated as corruption, so the repair adopts the highest term that the peers know.
    wal.close(() => undefined);
    const message = `the log records term ${currentTerm}, which is above the maximum of ${termMax}`;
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
    // After a restore the log begins after the store's applied index and has no bootstrap entry.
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
  // Opening syncs the log, which an earlier process may have left only in the page cache. The `formed`
  // record, after which a missing log counts as lost, must be written after that.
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

/** `file` is set if peers can repair the missing part. */
function lost(what: string, present: string, file: string | undefined): KvorumError {
  const message = `${what} is missing from the data directory although ${present} exists`;
  const advice = file === undefined ? ': restore the data directory, or replace the member' : '';
  return new KvorumError('CORRUPT', message + advice, { details: { file } });
}

/**
 * Reports where the cluster file differs from the recorded membership. After bootstrap the file only supplies
 * addresses, but it should still list the members.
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
