// The HTTP and etcd APIs send their writes through in-process clients (engines). This pool keeps one engine
// for each principal (authenticated caller) and address that has written recently. An engine holds a session,
// and the cluster's session table is bounded, so the pool bounds both the number of engines and the rate at
// which they are made.

import type { TimerHandle } from '../base/env.js';
import { KvorumError } from '../base/errors.js';
import { KvorumClient } from '../client/index.js';
import { defaultCallTimeoutMs } from '../client/internal.js';
import { kvLimits } from '../kv/commands.js';
import type { Principal } from './backend.js';
import { principalKey, stoppedError, withoutAddress, type GatewayContext } from './context.js';
import { GatewayEngine } from './engine.js';

/** The most engines on one node. Seven nodes at this limit use about a third of the cluster's sessions. */
export const enginesMax = 512;

/** From this many engines on, further addresses share their principal's engine, and their writes carry no address. */
export const addressEnginesMax = enginesMax / 2;

/**
 * An unused engine is closed after one to two such periods, and no engine is evicted before it is this old. A
 * closed session stays in the session table until it is this old, so replacing engines faster would fill the
 * table.
 */
export const engineIdleMs: number = kvLimits.sessionTtlMs;

export class PooledEngine {
  readonly engine: GatewayEngine;
  readonly createdMs: number;
  /** The calls that are using the engine. */
  refCount = 0;
  wasUsed = true;
  private cachedClient: KvorumClient | undefined;

  constructor(context: GatewayContext, principal: Principal) {
    this.engine = new GatewayEngine(context, principal);
    this.createdMs = context.env.clock.nowMs();
    this.engine.start();
  }

  get client(): KvorumClient {
    return (this.cachedClient ??= new KvorumClient(this.engine, defaultCallTimeoutMs, (done) => done()));
  }

  release(): void {
    this.refCount--;
    this.wasUsed = true;
  }
}

export class EnginePool {
  private readonly context: GatewayContext;
  /** Oldest first. */
  private readonly engines = new Map<string, PooledEngine>();
  private sweepTimer: TimerHandle | undefined;
  private isClosed = false;

  constructor(context: GatewayContext) {
    this.context = context;
  }

  get size(): number {
    return this.engines.size;
  }

  /** The caller must `release` the engine. Throws `OVERLOADED` at the limit, and `UNAVAILABLE` after `close`. */
  acquire(principal: Principal): PooledEngine {
    const key = principalKey(principal);
    const known = this.engines.get(key);
    if (known === undefined && principal.address !== undefined && this.engines.size >= addressEnginesMax)
      return this.acquire(withoutAddress(principal));
    const pooled = known ?? this.create(key, principal);
    pooled.refCount++;
    return pooled;
  }

  close(): void {
    this.isClosed = true;
    if (this.sweepTimer !== undefined) this.context.env.timers.clear(this.sweepTimer);
    for (const { engine } of this.engines.values()) engine.shutDown(stoppedError().message);
    this.engines.clear();
  }

  private create(key: string, principal: Principal): PooledEngine {
    if (this.isClosed) throw stoppedError();
    if (this.engines.size >= enginesMax && !this.evict()) {
      const message = `this node is forwarding writes for ${enginesMax} users or tokens, which is its limit; retry later or use another node`;
      throw new KvorumError('OVERLOADED', message, { details: { enginesMax } });
    }
    const pooled = new PooledEngine(this.context, principal);
    this.engines.set(key, pooled);
    this.scheduleSweep();
    return pooled;
  }

  private evict(): boolean {
    const newestMs = this.context.env.clock.nowMs() - engineIdleMs;
    for (const [key, pooled] of this.engines) {
      if (pooled.createdMs > newestMs) return false;
      if (pooled.refCount > 0) continue;
      this.remove(key, pooled);
      return true;
    }
    return false;
  }

  private remove(key: string, { engine }: PooledEngine): void {
    this.engines.delete(key);
    engine.close(() => undefined);
  }

  private scheduleSweep(): void {
    if (this.sweepTimer !== undefined || this.engines.size === 0) return;
    this.sweepTimer = this.context.env.timers.set(engineIdleMs, () => {
      this.sweepTimer = undefined;
      for (const [key, pooled] of this.engines) {
        if (pooled.refCount === 0 && !pooled.wasUsed) this.remove(key, pooled);
        pooled.wasUsed = false;
      }
      this.scheduleSweep();
    });
  }
}
