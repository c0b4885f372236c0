// The HTTP and etcd APIs send their writes through in-process clients (engines). This pool keeps one engine for
// each user that has written recently. An engine holds a session, and the cluster's session table is bounded, so
// the pool bounds both the number of engines and the rate at which they are made. All tokens and addresses of a
// user share its engine, so no user can fill the pool.

import type { TimerHandle } from '../base/env.js';
import { KvorumError } from '../base/errors.js';
import { kvLimits } from '../kv/commands.js';
import type { Principal } from './backend.js';
import { gatewayPrincipal, principalKey, stoppedError, withoutAddress, type GatewayContext } from './context.js';
import { GatewayEngine } from './engine.js';
import { PrincipalEngineView } from './engine-view.js';

/** The most engines on one node. Seven nodes at this limit use about a third of the cluster's sessions. */
export const enginesMax = 512;

/** The tokens and addresses that an engine remembers. Forgetting one costs only its cached TTL leases. */
const principalViewsPerEngineMax = 4_096;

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
  wasUsedSinceSweep = true;
  /** By `principalKey`, oldest first. */
  private readonly viewsByPrincipal = new Map<string, PrincipalEngineView>();

  constructor(context: GatewayContext, name: Principal['name']) {
    this.engine = new GatewayEngine(context, { name });
    this.createdMs = context.env.clock.nowMs();
    this.engine.start();
  }

  getOrCreatePrincipalView(principal: Principal): PrincipalEngineView {
    const key = principalKey(principal);
    let view = this.viewsByPrincipal.get(key);
    if (view === undefined) {
      const requester = { principal: withoutAddress(principal), address: principal.address ?? '' };
      view = new PrincipalEngineView(this.engine, this.engine.createSubmitter(requester));
      const [oldest = key] = this.viewsByPrincipal.keys();
      if (this.viewsByPrincipal.size >= principalViewsPerEngineMax) this.viewsByPrincipal.delete(oldest);
      this.viewsByPrincipal.set(key, view);
    }
    view.wasUsedSinceSweep = true;
    return view;
  }

  /** Forgets the views that were not used since the last call. */
  sweepPrincipalViews(): void {
    for (const [key, view] of this.viewsByPrincipal) {
      if (!view.wasUsedSinceSweep) this.viewsByPrincipal.delete(key);
      view.wasUsedSinceSweep = false;
    }
  }

  release(): void {
    this.refCount--;
    this.wasUsedSinceSweep = true;
  }
}

export class EnginePool {
  private readonly context: GatewayContext;
  /** Oldest first. */
  private readonly enginesByPrincipal = new Map<string, PooledEngine>();
  private sweepTimer: TimerHandle | undefined;
  private isClosed = false;

  constructor(context: GatewayContext) {
    this.context = context;
  }

  get size(): number {
    return this.enginesByPrincipal.size;
  }

  /** The caller must `release` the engine. Throws `OVERLOADED` at the limit, and `UNAVAILABLE` after `close`. */
  acquire({ name }: Principal): PooledEngine {
    const pooled = this.enginesByPrincipal.get(name) ?? this.create(name);
    pooled.refCount++;
    return pooled;
  }

  close(): void {
    this.isClosed = true;
    if (this.sweepTimer !== undefined) this.context.env.timers.clear(this.sweepTimer);
    for (const { engine } of this.enginesByPrincipal.values()) engine.shutDown(stoppedError().message);
    this.enginesByPrincipal.clear();
  }

  private create(name: Principal['name']): PooledEngine {
    if (this.isClosed) throw stoppedError();
    if (this.enginesByPrincipal.size >= enginesMax && name !== gatewayPrincipal.name && !this.evict()) {
      const message = `this node is forwarding writes for ${enginesMax} users, which is its limit; retry later or use another node`;
      throw new KvorumError('OVERLOADED', message, { details: { enginesMax } });
    }
    const pooled = new PooledEngine(this.context, name);
    this.enginesByPrincipal.set(name, pooled);
    this.scheduleSweep();
    return pooled;
  }

  private evict(): boolean {
    const newestMs = this.context.env.clock.nowMs() - engineIdleMs;
    for (const [key, pooled] of this.enginesByPrincipal) {
      if (pooled.createdMs > newestMs) return false;
      if (pooled.refCount > 0) continue;
      this.remove(key, pooled);
      return true;
    }
    return false;
  }

  private remove(key: string, { engine }: PooledEngine): void {
    this.enginesByPrincipal.delete(key);
    engine.close(() => undefined);
  }

  private scheduleSweep(): void {
    if (this.sweepTimer !== undefined || this.enginesByPrincipal.size === 0) return;
    this.sweepTimer = this.context.env.timers.set(engineIdleMs, () => {
      this.sweepTimer = undefined;
      for (const [key, pooled] of this.enginesByPrincipal) {
        if (pooled.refCount === 0 && !pooled.wasUsedSinceSweep) this.remove(key, pooled);
        pooled.wasUsedSinceSweep = false;
        pooled.sweepPrincipalViews();
      }
      this.scheduleSweep();
    });
  }
}
