// Finds the moment to kill a service: after one of its writes has been applied and before it has the response, or
// after it has the response and before its next write arrives. `write-gate.ts` attributes the writes.

import { abortableSleep } from '../clock.js';
import { sharedProgramDialerId, type LinkRule, type ProxiedLinks } from '../links.js';
import type { WriteKind, WriteKinds } from '../write-kinds.js';
import { WriteGate, type Turn, type WriteGateOptions } from './write-gate.js';

export type KillMoment = 'afterWrite' | 'beforeWrite';

export interface KillAimerOptions extends WriteGateOptions {
  readonly moment: KillMoment;
  /** Counts only the kills at this moment. */
  readonly kinds: WriteKinds;
  readonly links: WriteGateOptions['links'] & Pick<ProxiedLinks, 'resetConnections'>;
  readonly signal: AbortSignal;
}

export interface KillTarget {
  readonly appId: string;
  /** When the kill comes, such as `after the write of orders/7`. */
  readonly description: string;
  /** Ends the hold on the service's traffic. Call it when the service has exited. */
  release(): void;
}

interface FoundWrite {
  readonly appId: string;
  readonly turn: Turn;
  readonly key: string;
}

/** After the first wait, any kind that has had no kill will do. After the second, any write will, until the third ends. */
const waitsMs = { dueKind: 1_500, untestedKind: 3_000, anyWrite: 4_000 } as const;
/** Once every kind has had a kill, one in this many comes at a random moment, which finds other bugs. */
const randomKillInterval = 3;
/** How long a service may work after a write, for example to call a partner, before it is killed without its next one. */
const workMs = 600;
/** A service may read before its next write, so successive kills let none, one and two of its requests pass first. */
const passedRequestsMax = 2;

export class KillAimer {
  private readonly options: KillAimerOptions;
  private repeatCount = 0;
  private readonly killCountByKind = new WeakMap<WriteKind, number>();

  constructor(options: KillAimerOptions) {
    this.options = options;
  }

  /** Whether a kind of write is due that has had no kill. */
  get hasUntestedKind(): boolean {
    const { kinds, clock } = this.options;
    const due = kinds.next(clock.nowNs());
    return due !== undefined && due.missCount === 0 && !kinds.hasHadKill(due);
  }

  /** Resolves with one of the services, whose traffic is then held, or with `undefined` for a kill without an aim. */
  async aim(appIds: readonly string[], mayBeRandom: boolean): Promise<KillTarget | undefined> {
    const { kinds, clock, moment } = this.options;
    const due = kinds.next(clock.nowNs());
    if (due === undefined) return undefined;
    if (mayBeRandom && kinds.hasHadKill(due)) {
      this.repeatCount += 1;
      if (this.repeatCount % randomKillInterval === 0) return undefined;
    }
    const gate = new WriteGate(this.options);
    try {
      const [kind, write] = (await this.waitForWrite(gate, appIds, kinds.rank(due))) ?? [];
      if (kind === undefined || write === undefined) {
        kinds.onMiss(Infinity);
        return undefined;
      }
      kinds.onKill(kind);
      if (moment === 'afterWrite') return this.holdResponses(write);
      const killCount = this.killCountByKind.get(kind) ?? 0;
      this.killCountByKind.set(kind, killCount + 1);
      return await this.holdNextWrite(gate, write, killCount % (passedRequestsMax + 1));
    } finally {
      gate.close();
    }
  }

  private async waitForWrite(
    gate: WriteGate,
    appIds: readonly string[],
    dueRank: number,
  ): Promise<readonly [WriteKind, FoundWrite] | undefined> {
    const { kinds, clock, signal } = this.options;
    const startNs = clock.nowNs();
    const waitedMs = (): number => (clock.nowNs() - startNs) / 1e6;
    const isWanted = (kind: WriteKind): boolean =>
      kinds.rank(kind) <= dueRank || waitedMs() > (kinds.hasHadKill(kind) ? waitsMs.untestedKind : waitsMs.dueKind);
    while (waitedMs() < waitsMs.anyWrite && !signal.aborted) {
      const turn = await gate.nextTurn();
      const appId = turn && this.findService(turn, appIds);
      if (turn === undefined || appId === undefined) continue;
      const kind = kinds.seenSince(turn.fromNs).find(isWanted);
      if (kind === undefined) continue;
      if (kinds.rank(kind) > dueRank) kinds.onMiss(dueRank);
      return [kind, { appId, turn, key: kind.lastKey }];
    }
    return undefined;
  }

  /** The author of a write through the shared proxies is known only if the run has a single program. */
  private findService({ dialerId }: Turn, appIds: readonly string[]): string | undefined {
    const [onlyId, ...otherIds] = this.options.links.programDialerIds.filter((id) => id !== sharedProgramDialerId);
    const authorId = dialerId === sharedProgramDialerId && otherIds.length === 0 ? onlyId : dialerId;
    return appIds.find((id) => id === authorId);
  }

  private holdResponses({ appId, turn, key }: FoundWrite): KillTarget {
    const { links } = this.options;
    const hold: LinkRule = {
      namesSharedProxies: true,
      trafficShape: (_, to) => (to === turn.dialerId ? { mode: 'hold' } : undefined),
    };
    links.addRule(hold);
    return { appId, description: `after the write of ${key}`, release: () => links.removeRule(hold) };
  }

  /** Delivers the response and `passCount` further turns, and then keeps the service's requests from ever arriving. */
  private async holdNextWrite(gate: WriteGate, write: FoundWrite, passCount: number): Promise<KillTarget> {
    const { links, kinds, clock, signal } = this.options;
    const { dialerId } = write.turn;
    let { key } = write;
    const endNs = clock.nowNs() + workMs * 1e6;
    for (let passed = 0; passed < passCount && clock.nowNs() < endNs && !signal.aborted;) {
      const turn = await gate.nextTurn();
      if (turn?.dialerId !== dialerId) continue;
      passed += 1;
      key = kinds.seenSince(turn.fromNs)[0]?.lastKey ?? key;
    }
    const hold: LinkRule = {
      namesSharedProxies: true,
      trafficShape: (from) => (from === dialerId ? { mode: 'hold' } : undefined),
    };
    links.addRule(hold);
    gate.close();
    await abortableSleep(workMs, signal);
    const release = (): void => {
      links.resetConnections((from) => from === dialerId);
      links.removeRule(hold);
    };
    return { appId: write.appId, description: `before the write that follows ${key}`, release };
  }
}
