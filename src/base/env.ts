// Interfaces for all side effects of a node: clock, timers, randomness, disk and network. The real
// implementations are in `storage`, `transport` and `server`, and the virtual ones in `sim`, so both run the
// same node code. No promise crosses this boundary: asynchronous calls take a callback, which never runs
// before the call returns.

import type { KvorumError } from './errors.js';

/** A node's name in its cluster, for example `n1`. */
export type NodeId = string;

/** Milliseconds, possibly fractional. */
export type Millis = number;

export interface Clock {
  /** Monotonic milliseconds since an arbitrary start. All timeouts use this clock. */
  nowMs(): Millis;
  /** Wall-clock Unix milliseconds. May jump, so it is only stored in entry headers and displayed. */
  wallMs(): Millis;
}

/** How long the event loop has worked and waited since the process started. */
export interface EventLoopTimes {
  readonly activeMs: Millis;
  readonly idleMs: Millis;
}

/** Identifies a timer for `clear`. */
export type TimerHandle = unknown;

export interface Timers {
  /** Calls `callback` once, after at least `delayMs` (0 .. 2^31-1). */
  set(delayMs: Millis, callback: () => void): TimerHandle;
  /** Cancels a timer. Does nothing if it has already fired or been cleared. */
  clear(handle: TimerHandle): void;
  /** Calls `callback` soon, after the input that has already arrived has been delivered. */
  defer(callback: () => void): void;
}

export interface NodeTimers extends Timers {
  /**
   * Calls `callback` at the end of this event-loop tick, after pending input is handled and before the node
   * waits for more. Callbacks added during that phase run in the same tick, in order. Long-running work must
   * therefore use `defer`, which lets new input through.
   */
  atTickEnd(callback: () => void): void;
}

/** A source of unpredictable bytes for ids, nonces and the seed of a node's PRNG. */
export interface Entropy {
  bytes(length: number): Uint8Array;
}

export type LogFields = Readonly<Record<string, unknown>>;

/** Structured logging for operators. */
export interface Logger {
  debug(fields: LogFields, message: string): void;
  info(fields: LogFields, message: string): void;
  warn(fields: LogFields, message: string): void;
  error(fields: LogFields, message: string): void;
}

/** Receives a component's events. It only observes, and must not affect the component's behavior. */
export type EventReporter<Event> = (event: Event) => void;

/** Called once, with the error or with `undefined` on success. */
export type DoneCallback = (error: Error | undefined) => void;

/**
 * An open file. Offsets and lengths are bytes. After any failed write or sync the caller must not use it
 * again.
 */
export interface DiskFile {
  readonly path: string;
  /** The file's current length. */
  sizeSync(): number;
  /** Up to `length` bytes at `offset`; shorter only at the end of the file. */
  readSync(offset: number, length: number): Uint8Array;
  /** Like `readSync`, without blocking the event loop. */
  read(offset: number, length: number, done: (error: Error | undefined, bytes: Uint8Array) => void): void;
  /** Writes the parts consecutively from `offset`. Success means that every byte was written. */
  write(offset: number, parts: readonly Uint8Array[], done: DoneCallback): void;
  /**
   * Writes the parts before it returns, if they are so small that this is faster than `write`. Otherwise it writes
   * nothing and returns false. Throws on failure.
   */
  writeIfSmall?(offset: number, parts: readonly Uint8Array[]): boolean;
  /** Like `write`, but blocks the event loop. Use it only during startup. */
  writeSync(offset: number, bytes: Uint8Array): void;
  /** Makes the file's data, and a changed length, durable (fdatasync). */
  sync(done: DoneCallback): void;
  syncSync(): void;
  closeSync(): void;
}

/** A node's data directory. Paths are relative to it and use `/`. All `…Sync` calls throw on failure. */
export interface Disk {
  /**
   * Opens a file for reading and, unless `readOnly`, writing. `create` makes a new empty file and fails if it
   * exists.
   */
  openSync(path: string, options: { create: boolean; readOnly?: boolean }): DiskFile;
  /**
   * As `openSync` with `create`, then fills it with `bytes` zeros and syncs data and length. That takes many
   * writes and syncs, and `onProgress` is called between them.
   */
  createZeroed(
    path: string,
    bytes: number,
    done: (error: Error | undefined, file: DiskFile | undefined) => void,
    onProgress?: () => void,
  ): void;
  existsSync(path: string): boolean;
  /** The sorted names in a directory; empty if it does not exist. */
  listSync(directory: string): string[];
  makeDirectorySync(directory: string): void;
  renameSync(from: string, to: string): void;
  /**
   * With `mayFreeLater`, the name is removed immediately but the space may be reclaimed after the call
   * returns.
   */
  removeSync(path: string, options?: { mayFreeLater: boolean }): void;
  /** Fsyncs a directory, which makes creations, renames and removals in it durable. */
  syncDirectorySync(directory: string): void;
  syncDirectory(directory: string, done: DoneCallback): void;
  /** Bytes that can still be written to the file system. */
  freeBytes(done: (error: Error | undefined, bytes: number) => void): void;
}

/** Identifies one connection. Ids are never reused within a process. */
export type LinkId = number;

/** Where a connection comes from. */
export interface RemoteOrigin {
  /** The key for per-address limits: an IPv4 address or an IPv6 /64 prefix. */
  readonly address: string;
  /** A loopback connection, exempt from per-address limits. */
  readonly isLocal: boolean;
}

/**
 * Who uses a client connection. `none`: access control is on, and the connection has no valid credentials of a user.
 * `anonymous`: it has no credentials either, but the user `anonymous` exists.
 */
export type ClientKind = 'user' | 'anonymous' | 'none';

/** How a client uses its connection slot now. It decides which connection gives way when the slots run out. */
export interface ConnectionSlotUsage {
  readonly client: ClientKind;
  /** `busy`: a request or stream is open. `idle`: none has been for a while. `quiet`: in between. */
  readonly activity: 'busy' | 'quiet' | 'idle';
  /** The principal of its latest request, for reports of usage. */
  readonly principalName?: string | undefined;
}

/** The node or user that a certificate of the cluster identifies. */
export interface Identity {
  /** The name of the cluster. */
  readonly cluster: string;
  readonly kind: 'node' | 'user';
  readonly name: string;
}

/** A link with more unsent bytes than this is backlogged, and the handler is notified when it drains. */
export const linkBacklogBytes = 65_536;

/** Receives network events. Calls never overlap and are never made from inside a call to `Network`. */
export interface NetworkHandler {
  /** The outbound link to `peerId` has opened. */
  onPeerDialed(link: LinkId, peerId: NodeId): void;
  /** A dial to `peerId` was refused or timed out. The network retries by itself. */
  onPeerUnreachable(peerId: NodeId): void;
  /** Another node opened a link to this one. Its first message identifies it. */
  onPeerAccepted(link: LinkId): void;
  onClientAccepted(link: LinkId): void;
  /**
   * A client link that held more than `linkBacklogBytes` has sent everything. May also be called without such
   * a backlog.
   */
  onClientDrained(link: LinkId): void;
  onMessage(link: LinkId, message: Uint8Array): void;
  /** The remote side closed the link, or it failed. Not called for a link that this node closed. */
  onClosed(link: LinkId): void;
}

/**
 * Ordered, message-oriented connections with one shared handler. Messages in flight are lost when a link
 * breaks.
 */
export interface Network {
  /** Maintains one outbound link to the peer, redialing with backoff and jitter until `stopDialing`. */
  dial(peerId: NodeId, address: string): void;
  stopDialing(peerId: NodeId): void;
  /** Sends one message. Drops it and returns false if the link is closed or its buffer is full. */
  send(link: LinkId, message: Uint8Array): boolean;
  /**
   * Like `send`, for a message to a client that is the concatenation of `parts`. Large parts are not copied, so
   * any number of links can share them. They must never be modified.
   */
  sendParts?(link: LinkId, parts: readonly Uint8Array[]): boolean;
  /**
   * Reserves memory for large output to clients that can wait, before it is encoded. Returns false while too
   * much of it is unsent; try again shortly. With 0 bytes it only checks.
   */
  reserveOutput?(bytes: number): boolean;
  /** Bytes accepted by `send` but not yet sent; 0 for a closed link. */
  bufferedBytes(link: LinkId): number;
  /**
   * Gives an inbound link one of the connection slots for clients or members, after its handshake
   * was accepted. Until then the link counts as unauthenticated and may be evicted by newer connections.
   * Returns an error if no slot is free. Without `usage`, the link is never evicted from its slot.
   */
  admit(link: LinkId, usage?: () => ConnectionSlotUsage): KvorumError | undefined;
  /** The link's remote origin; `undefined` if it is closed. */
  getOrigin(link: LinkId): RemoteOrigin | undefined;
  /**
   * The remote identity, verified before the first message was read. `undefined` if the link is closed or
   * unauthenticated.
   */
  getIdentity(link: LinkId): Identity | undefined;
  /** The unverified bearer token that a client link was opened with. The network may forget it afterwards. */
  takeToken?(link: LinkId): string | undefined;
  /**
   * Backpressure: stops reading from the link until `resume`. `waitingBytes` is how much of its input the
   * node has queued. Messages already received may still be delivered.
   */
  pause(link: LinkId, waitingBytes: number): void;
  resume(link: LinkId): void;
  /** Closes the link after flushing it. The remote side may see `reason` (at most 120 bytes). */
  close(link: LinkId, reason: string): void;
}

/**
 * The environment of the node's loop, the WAL and recovery. `Event` is the type of the events that a
 * component reports; by default it reports none.
 */
export interface NodeEnv<Event = never> {
  readonly clock: Clock;
  readonly timers: NodeTimers;
  readonly entropy: Entropy;
  readonly disk: Disk;
  readonly network: Network;
  readonly report: EventReporter<Event>;
}
