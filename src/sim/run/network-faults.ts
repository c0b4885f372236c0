// Starts and ends the network faults of a simulation plan. Faults may overlap: a route is cut while any cut
// is active, and messages get the worst of the active conditions. Healing ends all faults at once, and breaks
// half-open connections.

import { assertNever } from '../../base/assert.js';
import { followersPlaceholder, leaderPlaceholder, type NetworkFault, type Route } from '../plan/faults.js';
import type { Machine } from '../world/machine/machine.js';
import type { Scheduler } from '../world/scheduler.js';
import type { Connection } from '../world/network/connection.js';
import type { VirtualNetwork } from '../world/network/network.js';
import type { NetworkConditions } from '../world/network/routes.js';

type ConditionsFault = Extract<NetworkFault, { readonly kind: 'conditions' }>;

export interface NetworkFaultsOptions {
  readonly scheduler: Scheduler;
  readonly network: VirtualNetwork;
  readonly machines: readonly Machine[];
  /** The network conditions without faults. */
  readonly baseline: Readonly<NetworkConditions>;
  readonly log: (what: string) => void;
  /** Returns the current leader. */
  readonly leader: () => Machine | undefined;
}

export class NetworkFaults {
  private readonly options: NetworkFaultsOptions;
  private readonly conditionFaults = new Set<ConditionsFault>();
  /** A function that ends each active fault. */
  private readonly endFaultCallbacks = new Set<() => void>();
  private isHealed = false;

  constructor(options: NetworkFaultsOptions) {
    this.options = options;
  }

  inject(fault: NetworkFault): void {
    if (fault.kind === 'conditions') {
      this.injectConditionsFault(fault);
      return;
    }
    const { network, log } = this.options;
    const routes = this.resolvePlaceholders(fault.ways);
    log(`${fault.kind}: ${formatRoutes(routes)}`);
    switch (fault.kind) {
      case 'cut':
        network.block(routes, fault.refuses ?? false);
        this.scheduleFaultEnd(fault.untilMs, `restored: ${formatRoutes(routes)}`, () => network.unblock(routes));
        return;
      case 'flap':
        this.flap(routes, fault.periodMs, fault.shutMs, fault.untilMs);
        return;
      case 'clog':
        network.clog(routes);
        this.scheduleFaultEnd(fault.untilMs, `unclogged: ${formatRoutes(routes)}`, () => network.unclog(routes));
        return;
      case 'halfOpen': {
        const silenced: Connection[] = network.makeHalfOpen(routes);
        this.scheduleFaultEnd(fault.untilMs, `half-open links break: ${formatRoutes(routes)}`, () => {
          for (const connection of silenced) connection.reset();
        });
        return;
      }
      case 'reset':
        network.reset(routes);
        return;
      case 'wrongTerm':
        network.flipTermBit(routes, fault.bit);
        return;
      case 'throttle':
        network.throttle(routes, fault);
        this.scheduleFaultEnd(fault.untilMs, `unthrottled: ${formatRoutes(routes)}`, () =>
          network.throttle(routes, undefined),
        );
        return;
      default:
        assertNever(fault);
    }
  }

  /**
   * Alternately cuts and restores the routes, starting with a cut, until `untilMs` (which may be `Infinity`).
   */
  flap(routes: readonly Route[], periodMs: number, shutMs: number, untilMs: number): void {
    const { network, scheduler } = this.options;
    let isShut = false;
    let isOver = false;
    const toggle = (): void => {
      if (isOver) return;
      isShut = !isShut;
      if (isShut) network.block(routes);
      else network.unblock(routes);
      const forMs = isShut ? shutMs : periodMs - shutMs;
      scheduler.schedule(Math.max(1, forMs) * 1000, 'fault', undefined, toggle);
    };
    toggle();
    if (untilMs === Infinity) return;
    this.scheduleFaultEnd(untilMs, `links stop flapping: ${formatRoutes(routes)}`, () => {
      isOver = true;
      if (isShut) network.unblock(routes);
    });
  }

  /** Ends all faults, and also the plan's baseline message loss. */
  heal(): void {
    this.isHealed = true;
    for (const end of [...this.endFaultCallbacks]) end();
    this.conditionFaults.clear();
    this.applyConditions();
  }

  private scheduleFaultEnd(untilMs: number, description: string, action: () => void): void {
    const { scheduler, log } = this.options;
    const end = (): void => {
      if (!this.endFaultCallbacks.delete(end)) return;
      log(description);
      action();
    };
    this.endFaultCallbacks.add(end);
    scheduler.scheduleAt(Math.max(untilMs * 1000, scheduler.nowUs), 'fault', undefined, end);
  }

  private injectConditionsFault(planned: ConditionsFault): void {
    const routes = planned.ways === undefined ? {} : { ways: this.resolvePlaceholders(planned.ways) };
    const fault: ConditionsFault = { ...planned, ...routes };
    this.options.log(`messages: ${JSON.stringify(fault)}`);
    this.conditionFaults.add(fault);
    this.applyConditions();
    this.scheduleFaultEnd(fault.untilMs, 'network conditions restored', () => {
      this.conditionFaults.delete(fault);
      this.applyConditions();
    });
  }

  private applyConditions(): void {
    const { network } = this.options;
    const everywhere = [...this.conditionFaults].filter(({ ways }) => ways === undefined);
    Object.assign(network.conditions, this.worstConditions(everywhere));
    // Rebuild the per-route overrides. Routes without one use the global conditions.
    network.clearConditionOverrides();
    const own = new Map<string, ConditionsFault[]>();
    for (const fault of this.conditionFaults) {
      for (const [from, to] of fault.ways ?? []) {
        const name = `${from}>${to}`;
        const faults = own.get(name) ?? [...everywhere];
        faults.push(fault);
        own.set(name, faults);
        network.routeBetween(from, to).conditions = this.worstConditions(faults);
      }
    }
  }

  private worstConditions(faults: readonly ConditionsFault[]): NetworkConditions {
    const { baseline } = this.options;
    const { latencyUsMin, latencyUsMean } = baseline;
    const calm = { loss: 0, duplication: 0, reordering: 0, latencyFactor: 1 };
    const all = [this.isHealed ? calm : { ...baseline, latencyFactor: 1 }, ...faults];
    const worst = (field: keyof typeof calm): number => Math.max(...all.map((fault) => fault[field]));
    return {
      loss: worst('loss'),
      duplication: worst('duplication'),
      reordering: worst('reordering'),
      latencyUsMin: latencyUsMin * worst('latencyFactor'),
      latencyUsMean: latencyUsMean * worst('latencyFactor'),
    };
  }

  private resolvePlaceholders(routes: readonly Route[]): Route[] {
    const leader = this.options.leader()?.name ?? '';
    const namesOf = (host: string): string[] => {
      if (host === leaderPlaceholder.name) return [leader];
      if (host !== followersPlaceholder) return [host];
      return this.options.machines.map(({ name }) => name).filter((name) => name !== leader);
    };
    return routes
      .flatMap(([from, to]) => namesOf(from).flatMap((a) => namesOf(to).map((b): Route => [a, b])))
      .filter(([from, to]) => from !== to);
  }
}

function formatRoutes(routes: readonly Route[]): string {
  return routes.map(([from, to]) => `${from}>${to}`).join(' ');
}
