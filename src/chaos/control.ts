// What a chaos run needs of the processes it torments and of those that load them. How processes are started
// is the matter of the command line, which hands this in; the run itself knows no program and no path.
// Whoever implements it must end every process that it started, however the run ends.

import type { EventOf } from '../server/events.js';
import type { LoadCommand, LoadReport } from './load/messages.js';

export interface ChaosNode {
  readonly id: string;
  /** host:port of the node itself, not of a proxy. */
  readonly address: string;
  readonly dataDirectory: string;
  /** Where the node keeps the notes that torn tails are made from. */
  readonly chaosFolder: string;
}

/** How a member goes: its machine is lost and replaced, or it is removed and another one added. */
export type Departure = 'lost' | 'removed';

/** The nodes, as processes. */
export interface NodeControl {
  readonly nodes: readonly ChaosNode[];
  /** Starts a node that is down. */
  start(nodeId: string): void;
  /** SIGKILL; resolves when the process is gone. */
  kill(nodeId: string): Promise<void>;
  /** SIGTERM, and SIGKILL if that takes long; resolves when the process is gone. */
  stop(nodeId: string): Promise<void>;
  signal(nodeId: string, signal: 'SIGSTOP' | 'SIGCONT'): void;
  isRunning(nodeId: string): boolean;
  /**
   * Makes all certificates anew while everybody uses them; `replacesAuthority`: in the steps of `kvorum cert
   * rotate`, each once all nodes have followed the one before, and after a pause. Resolves with what was
   * done, or `undefined`: there are none, or it is being done already, or `signal` has aborted.
   */
  renewCertificates(
    replacesAuthority: boolean,
    pauseMs: number,
    signal: AbortSignal,
  ): Promise<string | undefined>;
  /** Ends its membership or its machine, with its data; resolves when nothing of it is left. */
  takeAway(nodeId: string, departure: Departure): Promise<void>;
  /** Starts a node that was taken away, as a new one; resolves when it votes. */
  join(nodeId: string): Promise<void>;
  /** Those that were taken away and do not vote yet. */
  readonly withoutVote: readonly string[];
  /** Saves a backup; the newest revision in it, or `undefined`: `signal` has aborted before. */
  saveBackup(signal: AbortSignal): Promise<number | undefined>;
  /**
   * Ends all nodes, and saves a backup of what is in the folder of that one of these that has the most: which
   * it is, and the newest revision.
   */
  rescue(nodeIds: readonly string[]): Promise<{ readonly nodeId: string; readonly revision: number }>;
  /** Resolves when no node and none of their data is left. */
  loseAll(): Promise<void>;
  /** Starts all nodes again, with the last backup; resolves when all of them vote. */
  restore(): Promise<void>;
  stopAll(): Promise<void>;
}

/** What came of a cluster that has followed the tormented one, once that was left alone. */
export interface Mirrored {
  readonly keys: number;
  /** Keys that the two clusters do not have alike. */
  readonly different: readonly string[];
  /** How often it could not go on, and was copied anew. */
  readonly timesAnew: number;
  /** Why it did not take over, with nothing compared. */
  readonly trouble?: string;
}

export interface MirrorControl {
  /** Once the nodes that it follows run. Resolves when it has begun, takes too long, or `signal` aborts. */
  start(signal: AbortSignal): Promise<void>;
  /** Lets it take over; `undefined`: the signal has aborted before. */
  finish(signal: AbortSignal): Promise<Mirrored | undefined>;
  stop(): Promise<void>;
}

/** The event of a node that stops itself, as far as a run judges it. */
export type NodeFailure = Pick<EventOf<'nodeFailed'>, 'code' | 'isOutOfSpace'>;

/** A node's process ended that nobody asked to end. */
export interface UnexpectedExit {
  readonly nodeId: string;
  readonly how: string;
  /** The last thing it said, for people. */
  readonly lastLine: string;
  /** What it told of its end; nothing when it had no time to. */
  readonly failure?: NodeFailure;
}

/** A node said that it found its disk damaged. */
export interface NoticedDamage {
  readonly nodeId: string;
  readonly atNs: number;
}

export interface LoadEnd {
  /** Of its own accord, with code 0. */
  readonly isOrdinary: boolean;
  /** `code 1`, `SIGKILL`, or why it could not be started. */
  readonly how: string;
}

/** One load process. */
export interface LoadProcess {
  send(command: LoadCommand): void;
  /** Resolves when it has ended; after it nothing more is reported. */
  readonly ended: Promise<LoadEnd>;
  kill(): void;
}

/** Starts a load process; `onReport` hears all it says. */
export type LaunchLoad = (onReport: (report: LoadReport) => void) => LoadProcess;
