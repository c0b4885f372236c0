// The public types of service registration and discovery.

import type { CallOptions, WatchStatus } from '../../client/index.js';

/** What a process announces about itself. */
export interface InstanceDescription<Meta = unknown> {
  /** Where to reach it, such as `10.0.0.5:8080`. At most 1,024 bytes. */
  readonly address: string;
  /** Any JSON value of up to 64 KiB, such as a version or a zone. */
  readonly meta?: Meta | undefined;
}

/** A registered process. */
export interface Instance<Meta = unknown> extends InstanceDescription<Meta> {
  /** Random, and new for each call of `register`. */
  readonly id: string;
  readonly ttlMs: number;
}

/** The options of `register`. */
export interface RegisterOptions extends CallOptions {
  /**
   * Checked at once and then every third of `ttlMs`, at least every 5 s. The instance is withdrawn while the check
   * returns false, throws or takes longer than that interval.
   */
  readonly healthy?: () => boolean | void | Promise<boolean | void>;
  /** How long after this process dies its instance disappears. At least 1,000; default 10,000. */
  readonly ttlMs?: number | undefined;
}

/** This process's entry in a service. It is registered again after a lost lease or a restore. */
export interface ServiceRegistration extends AsyncDisposable {
  /** The `id` of the instance. */
  readonly id: string;
  /** The result of the latest health check. */
  readonly isHealthy: boolean;
  /** Removes the instance. Never fails. `await using` calls it too. */
  close(): Promise<void>;
}

/**
 * The instances of a service, kept up to date in memory. While the cluster is unreachable, they stay as they were.
 * While it denies the read, reading them throws DENIED.
 */
export interface Discovery<Meta = unknown> extends Iterable<Instance<Meta>>, AsyncDisposable {
  /** In order of their ids. The array is replaced, not changed, when an instance comes or goes. */
  readonly instances: readonly Instance<Meta>[];
  readonly size: number;
  /** The state of the underlying watch. */
  readonly status: WatchStatus;
  /** Returns the next instance, round-robin, or `undefined` if there is none. */
  pick(): Instance<Meta> | undefined;
  /**
   * Yields the current instances, and then the instances after each change. A slow reader gets only the latest.
   * Iteration ends on `close`, and fails as a watch does. The discovery itself then retries, so you can iterate again.
   */
  changes(): AsyncIterable<readonly Instance<Meta>[]>;
  close(): void;
}

/** The processes that offer one service. */
export interface Service<Meta = unknown> {
  readonly prefix: string;
  /** Registers this process until it closes the registration or dies. Fails as `keepAlive` does. */
  register(instance: InstanceDescription<Meta>, options?: RegisterOptions): Promise<ServiceRegistration>;
  /** Reads the instances and keeps them up to date. Fails as `get` does. */
  discover(options?: CallOptions): Promise<Discovery<Meta>>;
}
