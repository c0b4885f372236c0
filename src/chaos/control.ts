// The interfaces through which a chaos run controls its processes: the nodes, the mirror, and the load
// processes that act as clients. `chaos/runner` implements them, so the run knows no executables or
// paths. An implementation must stop every process it started, however the run ends.

import type { NodeEventByKind } from '../server/events.js';
import type { LoadCommand, LoadReport } from './load/messages.js';
import type { TlsOptions } from '../client/index.js';

export interface ChaosNode {
  readonly id: string;
  /** The node's own host:port, bypassing the proxies. */
  readonly address: string;
  readonly dataDirectory: string;
  /**
   * The directory where the node records the synced offsets of its WAL. Torn-tail faults use them to damage
   * only unsynced bytes.
   */
  readonly syncLogDirectory: string;
}

/** How a member leaves: its machine is lost and replaced, or it is removed and a new member is added. */
export type RemovalKind = 'lost' | 'removed';

/** Controls the node processes. */
export interface NodeControl {
  readonly nodes: readonly ChaosNode[];
  /** Starts a node that is down. */
  start(nodeId: string): void;
  /** Sends SIGKILL and resolves when the process has exited. */
  kill(nodeId: string): Promise<void>;
  /** Sends SIGTERM, then SIGKILL after a timeout. Resolves when the process has exited. */
  stop(nodeId: string): Promise<void>;
  signal(nodeId: string, signal: 'SIGSTOP' | 'SIGCONT'): void;
  isRunning(nodeId: string): boolean;
  /** `undefined` while the node is down. */
  pid(nodeId: string): number | undefined;
  /**
   * Reissues all certificates while they are in use. With `rotatesCa` it also rotates the CA in the
   * steps of `kvorum cert rotate`, pausing after all nodes have picked up each step. Resolves with a
   * description, or `undefined` if the cluster has no certificates, a renewal is in progress, or `signal` was
   * aborted.
   */
  renewCertificates(rotatesCa: boolean, pauseMs: number, signal: AbortSignal): Promise<string | undefined>;
  /** Removes the member or destroys its machine, and deletes its data. Resolves when that is done. */
  removeNode(nodeId: string, departure: RemovalKind): Promise<void>;
  /** Starts a new node in place of one that left. Resolves when it is a voter. */
  join(nodeId: string): Promise<void>;
  /** The nodes that left and are not voters again yet. */
  readonly nonVoters: readonly string[];
  /** Saves a backup and returns its last revision, or `undefined` if `signal` was aborted first. */
  saveBackup(signal: AbortSignal): Promise<number | undefined>;
  /**
   * Stops all nodes and takes an offline backup of the most up-to-date of `nodeIds`. Returns that node and
   * the backup's last revision.
   */
  backUpNewestNode(nodeIds: readonly string[]): Promise<{ readonly nodeId: string; readonly revision: number }>;
  /** Stops all nodes and deletes their data. */
  destroyAll(): Promise<void>;
  /** Restarts all nodes from the last backup. Resolves when all of them are voters. */
  restore(): Promise<void>;
  stopAll(): Promise<void>;
}

/** The result of comparing the mirror with the cluster under test after the faults ended. */
export interface MirrorResult {
  readonly keyCount: number;
  /** Keys that differ between the two clusters. */
  readonly differingKeys: readonly string[];
  /** The number of times that the mirror could not resume and needed a full copy. */
  readonly fullCopyCount: number;
  /** Why the switchover failed. If set, nothing was compared. */
  readonly failure?: string;
}

export interface MirrorControl {
  /**
   * Call once the source nodes are running. Resolves when mirroring has begun, on a timeout, or when `signal`
   * is aborted.
   */
  start(signal: AbortSignal): Promise<void>;
  /** Switches over to the mirror. Resolves with `undefined` if the signal was aborted first. */
  finish(signal: AbortSignal): Promise<MirrorResult | undefined>;
  stop(): Promise<void>;
}

/** The fields of the `nodeFailed` event that the verdict uses. */
export type NodeFailure = Pick<NodeEventByKind<'nodeFailed'>, 'code' | 'isOutOfSpace'>;

/** A node process exited without being asked to. */
export interface UnexpectedExit {
  readonly nodeId: string;
  readonly exitDescription: string;
  /** The node's last log line, for display only. */
  readonly lastLogLine: string;
  /** The failure that the node reported. Absent if it exited before it could report one. */
  readonly failure?: NodeFailure;
}

/** A node reported corruption on its disk. */
export interface DetectedCorruption {
  readonly nodeId: string;
  readonly atNs: number;
}

export interface LoadExit {
  /** True if the process exited by itself with code 0. */
  readonly isCleanExit: boolean;
  /** `code 1`, `SIGKILL`, or why it could not be started. */
  readonly exitDescription: string;
}

/** One load process. */
export interface LoadProcess {
  send(command: LoadCommand): void;
  /** Resolves when the process has exited. No report arrives after that. */
  readonly exitPromise: Promise<LoadExit>;
  kill(): void;
}

/** Starts a load process. `onReport` receives all its reports. */
export type LaunchLoad = (onReport: (report: LoadReport) => void) => LoadProcess;

/** Returns a callback, so that a client rereads the certificates, which a run may replace. */
export function toTlsProvider(tls: TlsOptions | undefined): (() => TlsOptions) | undefined {
  return tls === undefined ? undefined : () => tls;
}
