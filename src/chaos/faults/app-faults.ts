// Kills, restarts and pauses the user's services during a chaos run. The services take turns, only one fault at
// a time controls a service, and a service that starts slowly is not kept from ever running.

import type { Prng } from '../../base/prng.js';
import type { RunClock } from '../clock.js';
import type { ProxiedLinks } from '../links.js';
import type { PlannedFault } from '../plan.js';
import type { AppControl } from '../programs.js';
import type { KillAimer, KillTarget } from './aimed-kills.js';

const signalByFault = { 'app-kill': 'SIGKILL', 'app-restart': 'SIGTERM', 'app-pause': 'SIGSTOP' } as const;

/** The first allowance for the startup of a service. It doubles whenever it has proved too short. */
const startupMsMin = 2_000;

/** A restart by a fault. The service counts as running once it dials a node, or after `startupTimeoutMs`. */
interface AppStartup {
  readonly atNs: number;
  readonly dialCount: number;
  readonly startupTimeoutMs: number;
}

export class AppFaults {
  private readonly apps: AppControl;
  private readonly links: Pick<ProxiedLinks, 'dialCount'>;
  private readonly clock: Pick<RunClock, 'nowNs'>;
  private readonly faultedAppIds = new Set<string>();
  private readonly startupById = new Map<string, AppStartup>();
  /** The services that have had no fault in this round. */
  private appIdsAwaitingFault: string[] = [];

  constructor(apps: AppControl, links: Pick<ProxiedLinks, 'dialCount'>, clock: Pick<RunClock, 'nowNs'>) {
    this.apps = apps;
    this.links = links;
    this.clock = clock;
  }

  /** Whether a fault controls one of the services. */
  get isBusy(): boolean {
    return this.faultedAppIds.size > 0;
  }

  /** Whether a service that had connected before its restart has not connected since. */
  get isAnyStarting(): boolean {
    return [...this.startupById].some(([id, { dialCount }]) => dialCount > 0 && !this.hasDialed(id));
  }

  /**
   * Resolves with the service and a description when the fault has ended, or with `undefined` if no service is available.
   * With an `aimer`, the fault waits for a write and hits its author, so no other fault may run meanwhile.
   */
  async inject(
    kind: keyof typeof signalByFault,
    prng: Prng,
    wait: () => Promise<void>,
    aimer?: KillAimer,
    { appId }: Pick<PlannedFault, 'appId'> = {},
  ): Promise<{ readonly appId: string; readonly words: string } | undefined> {
    const signal = signalByFault[kind];
    if (this.appIdsAwaitingFault.length === 0) this.appIdsAwaitingFault = prng.shuffle(this.apps.appIds);
    const dueId = (appId === undefined ? this.appIdsAwaitingFault : [appId]).find(
      (one) => !this.faultedAppIds.has(one) && (signal === 'SIGSTOP' || this.hasStarted(one)),
    );
    if (dueId === undefined) return undefined;
    const target = await aimer?.aim(appId === undefined ? this.apps.appIds : [appId], appId === undefined);
    const id = target?.appId ?? dueId;
    this.appIdsAwaitingFault = this.appIdsAwaitingFault.filter((other) => other !== id);
    this.faultedAppIds.add(id);
    if (signal === 'SIGSTOP') {
      this.apps.signalApp(id, signal);
      await wait();
      this.apps.signalApp(id, 'SIGCONT');
    } else {
      await this.restart(id, signal, wait, target);
    }
    this.faultedAppIds.delete(id);
    const moment = target === undefined ? '' : ` ${target.description}`;
    return { appId: id, words: `${signal} to ${id}${moment}` };
  }

  private async restart(
    id: string,
    signal: 'SIGKILL' | 'SIGTERM',
    wait: () => Promise<void>,
    target?: KillTarget,
  ): Promise<void> {
    const before = this.startupById.get(id)?.startupTimeoutMs;
    const startupTimeoutMs = before === undefined ? startupMsMin : before * (this.hasDialed(id) ? 1 : 2);
    await this.apps.stopApp(id, signal);
    target?.release();
    await wait();
    this.startupById.set(id, { atNs: this.clock.nowNs(), dialCount: this.links.dialCount(id), startupTimeoutMs });
    this.apps.startApp(id);
  }

  private hasStarted(id: string): boolean {
    const startup = this.startupById.get(id);
    return (
      startup === undefined || this.hasDialed(id) || this.clock.nowNs() >= startup.atNs + startup.startupTimeoutMs * 1e6
    );
  }

  private hasDialed(id: string): boolean {
    return this.links.dialCount(id) > (this.startupById.get(id)?.dialCount ?? 0);
  }
}
