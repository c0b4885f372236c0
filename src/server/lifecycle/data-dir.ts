// Reads and initializes a node's data directory: its identity, its cluster record, the store and log in use,
// and the log itself. The order of the writes (cluster/cluster-record.ts) makes every crash during
// bootstrap recognizable; in any other state the node stops. All functions are synchronous.

import type { Disk, NodeId, EventReporter } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { termMax } from '../../base/term-limit.js';
import { checkSupportedLevel, type FormatSupport } from '../../kv/format-level.js';
import type { StateMachine } from '../../kv/state-machine.js';
import type { RecoveredState } from '../../raft/types.js';
import {
  clearLog,
  initialCurrentFile,
  nextLogName,
  readCurrentFile,
  writeCurrentFile,
  type CurrentFile,
} from '../../storage/data-dir/current.js';
import {
  clearCorruptionMarker,
  corruptionMarkerPath,
  readCorruptionMarker,
  type Corruption,
  type CorruptionMarker,
  type DivergedHistory,
} from '../../storage/data-dir/corruption-marker.js';
import { openDataDirectory } from '../../storage/data-dir/identity.js';
import { removeSpares } from '../../storage/wal/spares.js';
import { createWal, openWal, walExists, type LogBase, type Wal } from '../../storage/wal/wal.js';
import { encodeBootstrap, type BootstrapRecord } from '../../wire/commands/entry-codec.js';
import { decodeMembers } from '../../wire/commands/members.js';
import {
  readClusterRecord,
  writeClusterRecord,
  type ClusterRecord,
  type Membership,
} from '../cluster/cluster-record.js';
import type { Member } from '../../wire/clients/responses.js';
import type { NodeConfig } from '../config/node-config.js';
import type { DivergenceKind } from '../replica/divergence.js';
import { checkEntryFormatLevels } from '../replica/entry-checks.js';
import type { NodeEvent, ServerEnv } from '../events.js';
import { spareSegmentLimit } from '../space/core/log-retention.js';

/** The metadata of the data directory, without the store and the log. */
export interface DataDirMetadata {
  readonly instanceId: string;
  /** Absent for a node that was never part of a cluster. */
  readonly record: ClusterRecord | undefined;
  readonly currentFile: CurrentFile;
  /** Corruption recorded by an earlier process of this node. */
  readonly corruption: Corruption | undefined;
}

/** A member's log, opened. */
export interface OpenedLog {
  readonly wal: Wal;
  readonly recoveredState: RecoveredState;
}

export interface BootOptions {
  readonly env: ServerEnv;
  /** The member id. */
  readonly nodeId: NodeId;
  /**
   * The node's name in the data directory, if it differs from `nodeId`. A member id is never reused, so a
   * node that joins under a previously used name gets a different id.
   */
  readonly name?: string | undefined;
  readonly config: NodeConfig;
  readonly formatSupport: FormatSupport;
  onFailure(error: Error): void;
}

/** The term of entry 1. Elections begin in the next term. */
export const bootstrapTerm = 1;

/**
 * Reads the node's identity and the names of the store and log in use, and removes the remains of an unused
 * log. Throws `IDENTITY` (the directory belongs to another node or cluster), `FORMAT` (the software is too
 * old), `DIVERGED`, `CORRUPT` or `DISK`.
 */
export function openDataDir({ env, nodeId, name = nodeId, formatSupport }: BootOptions): DataDirMetadata {
  const { disk, entropy } = env;
  const { instanceId } = openDataDirectory({ disk, nodeId: name, entropy });
  const record = readClusterRecord(disk);
  const isFounder = record?.bootstrap.members.some((member) => member.instanceId === instanceId);
  if (record !== undefined && record.memberId === undefined && isFounder === false) {
    throw new KvorumError(
      'CORRUPT',
      'identity.json and cluster.json belong to different nodes: restore the data directory, or replace the member',
    );
  }
  if (record !== undefined) {
    checkSupportedLevel(record.bootstrap.formatLevel, formatSupport, 'the cluster was bootstrapped at');
  }
  const inUse = readCurrentFile(disk);
  // Without `current.json` the log in use is unknown. A wrong guess would remove the real log as unused, and
  // peers may rely on that log.
  if (inUse === undefined && record?.hasCurrentFile === true)
    throw missingDataError('current.json', 'cluster.json', undefined);
  const currentFile = inUse ?? initialCurrentFile;
  const marker = readCorruptionMarker(disk, currentFile);
  if (marker === undefined) clearCorruptionMarker(disk);
  const corruption = readMarkedCorruption(disk, currentFile, marker);
  clearLog(disk, nextLogName(currentFile));
  // Remove the spare WAL segments now, not when the log is opened: the store opens first, and on a full disk
  // it needs their space.
  removeSpares(disk, currentFile.log);
  return { instanceId, record, currentFile, corruption };
}

/**
 * Returns the corruption that the marker records. Throws `DIVERGED` for a member whose history diverged,
 * until the operator has chosen which history to keep.
 */
function readMarkedCorruption(
  disk: Disk,
  current: CurrentFile,
  marker: CorruptionMarker | undefined,
): Corruption | undefined {
  if (marker?.what !== 'history') return marker;
  if (walExists(disk, current.log)) throw divergedError(marker);
  const message = `the log of this node was removed by an operator because it had diverged from the other members`;
  return { what: 'store', name: current.store, message };
}

function divergedError({ name, message }: DivergedHistory): KvorumError {
  return new KvorumError(
    'DIVERGED',
    `this node cannot start because its log has diverged: ${message}. To adopt the other members' data, remove the directory ${name}. To keep this node's data, first restore it on the other members, then remove the file ${corruptionMarkerPath}`,
    {
      details: { diverged: 'history' satisfies DivergenceKind },
    },
  );
}

/**
 * Opens the log of a node that is a member or was becoming one; returns `undefined` for any other node. The
 * state machine must be loaded, because the log must reach its applied index. Throws as `openWal` does, and
 * `CORRUPT` if part of the data directory is missing.
 */
export function openDataDirLog(
  options: BootOptions,
  { record, currentFile }: DataDirMetadata,
  stateMachine: StateMachine,
): OpenedLog | undefined {
  const hasLog = walExists(options.env.disk, currentFile.log);
  if (record === undefined) {
    if (hasLog || stateMachine.appliedIndex > 0)
      throw missingDataError('cluster.json', 'the log or the store', undefined);
    return undefined;
  }
  if (record.state === 'forming') {
    return finishBootstrap(options, record, currentFile, stateMachine, hasLog);
  }
  if (!hasLog) throw missingDataError('the log', 'cluster.json', currentFile.log);
  return openLog(options, record.bootstrap, currentFile, stateMachine.appliedIndex);
}

/** Durably initializes an empty node's data directory as that of a member. */
export function bootstrapOnDisk(
  options: BootOptions,
  membership: Membership,
  current: CurrentFile,
  stateMachine: StateMachine,
): OpenedLog {
  writeClusterRecord(options.env.disk, { state: 'forming', ...membership });
  return finishBootstrap(options, membership, current, stateMachine, false);
}

/**
 * Durably creates the log that will replace the current one, without switching to it. Without a `base` it
 * begins with the bootstrap entry.
 */
export function createReplacementLog(
  options: BootOptions,
  bootstrap: BootstrapRecord,
  current: CurrentFile,
  hardState: RecoveredState['hardState'],
  base: LogBase | undefined,
): string {
  const directory = nextLogName(current);
  clearLog(options.env.disk, directory);
  const entries = base === undefined ? [bootstrapEntry(bootstrap)] : [];
  createWal(segmentOptions(options, bootstrap, directory), { hardState, entries }, base);
  return directory;
}

/** Opens the log in use. Throws `FORMAT`, `CORRUPT`, `IDENTITY` or `DISK`. */
export function openLog(
  options: BootOptions,
  bootstrap: BootstrapRecord,
  { log: directory }: CurrentFile,
  appliedIndexFloor: number,
): OpenedLog {
  const { env, config, formatSupport, onFailure } = options;
  const { wal, recoveredState } = openWal({
    ...segmentOptions(options, bootstrap, directory),
    clock: env.clock,
    timers: env.timers,
    report: env.report,
    quotaBytes: config.wal.quotaBytes,
    spareSegmentsMax: spareSegmentLimit(config),
    recentEntriesBytesMax: config.raft.entryCacheBytesMax,
    appliedIndexFloor,
    onFailure,
  });
  const { currentTerm } = recoveredState.hardState;
  if (currentTerm > termMax) {
    // A term above the maximum is treated as corruption, so that the repair adopts the highest term that the
    // peers know.
    wal.close(() => undefined);
    const message = `the log records term ${currentTerm}, which is above the maximum of ${termMax}`;
    throw new KvorumError('CORRUPT', message, { details: { file: directory } });
  }
  checkEntryFormatLevels(recoveredState.log.recentEntries, formatSupport);
  return { wal, recoveredState };
}

function finishBootstrap(
  options: BootOptions,
  membership: Membership,
  current: CurrentFile,
  stateMachine: StateMachine,
  hasLog: boolean,
): OpenedLog {
  const { bootstrap } = membership;
  if (!hasLog) {
    // After a restore the log begins after the store's applied index and has no bootstrap entry.
    const { appliedIndex: index, appliedTerm: term } = stateMachine;
    const base = index > 0 ? { index, term } : undefined;
    const currentTerm = Math.max(bootstrapTerm, term);
    createWal(
      segmentOptions(options, bootstrap, current.log),
      {
        hardState: { currentTerm, votedFor: undefined, commitIndex: base?.index ?? 1 },
        entries: base === undefined ? [bootstrapEntry(bootstrap)] : [],
      },
      base,
    );
  }
  // Opening syncs the log, which an earlier process may have left only in the page cache. The `formed` record
  // must be written after this sync, because a missing log counts as lost once that record exists.
  const opened = openLog(options, bootstrap, current, stateMachine.appliedIndex);
  try {
    writeCurrentFile(options.env.disk, current);
    writeClusterRecord(options.env.disk, { ...membership, state: 'formed', hasCurrentFile: true });
  } catch (error) {
    opened.wal.close(() => undefined);
    throw error;
  }
  return opened;
}

function bootstrapEntry(bootstrap: BootstrapRecord): RecoveredState['log']['recentEntries'][number] {
  return { index: 1, term: bootstrapTerm, kind: 'configuration', payload: encodeBootstrap(bootstrap) };
}

function segmentOptions(
  { env, nodeId, name = nodeId, config }: BootOptions,
  { clusterId }: BootstrapRecord,
  directory: string,
): Parameters<typeof createWal>[0] {
  const { disk, entropy } = env;
  return { disk, directory, entropy, clusterId, nodeId: name, segmentBytes: config.wal.segmentBytes };
}

/**
 * Builds the `CORRUPT` error for a missing part of the data directory. `file` is set if peers can repair that
 * part.
 */
function missingDataError(what: string, present: string, file: string | undefined): KvorumError {
  const message = `${what} is missing from the data directory although ${present} exists`;
  const advice = file === undefined ? ': restore the data directory, or replace the member' : '';
  return new KvorumError('CORRUPT', message + advice, { details: { file } });
}

/**
 * Reports where the cluster file differs from the recorded membership. After bootstrap the file only supplies
 * addresses, but it should still list the members.
 */
export function reportMemberDifferences(
  report: EventReporter<NodeEvent>,
  file: readonly Member[],
  { bootstrap, members, admittedNodes }: Pick<ClusterRecord, 'bootstrap' | 'members' | 'admittedNodes'>,
): void {
  const known = members === undefined ? bootstrap : decodeMembers(members.payload);
  for (const { nodeId, address } of file) {
    const member = known.members.find((candidate) => candidate.nodeId === nodeId);
    if (member === undefined) {
      if (admittedNodes?.includes(nodeId) === true) continue;
      report({ kind: 'fileListsNoMember', nodeId });
    } else if (member.address !== address) {
      report({ kind: 'fileMovesMember', nodeId, file: address, formed: member.address });
    }
  }
}
