// Finds the moment to kill a service: after one of its writes has been applied, and before it has the response. The
// proxies delay the services' responses, while the observer, which bypasses them, sees each write at once.

import { abortableSleep, type RunClock } from '../clock.js';
import type { LinkRule, ProxiedLinks } from '../links.js';
import type { WriteKinds } from '../write-kinds.js';

export interface KillAimerOptions {
  readonly kinds: WriteKinds;
  readonly links: Pick<ProxiedLinks, 'addRule' | 'removeRule' | 'findAwaitingResponse'>;
  readonly clock: Pick<RunClock, 'nowNs'>;
  readonly signal: AbortSignal;
}

export interface KillTarget {
  readonly appId: string;
  /** A key of the write. */
  readonly key: string;
  /** Lets responses pass again. Call it when the service has exited. */
  release(): void;
}

/** The proxies add up to as much again. */
const responseDelayMs = 80;
/** The response to a write that was seen at most this long ago is still in its proxy. */
const writeAgeMsMax = responseDelayMs / 2;
const pollMs = 10;
/** After the first wait, any kind that has had no kill will do. After the second, any write will, until the third ends. */
const waitsMs = { dueKind: 1_500, untestedKind: 3_000, anyWrite: 4_000 } as const;
/** Once every kind has had a kill, one in this many comes at a random moment, which finds other bugs. */
const randomKillInterval = 3;

export class KillAimer {
  private readonly options: KillAimerOptions;
  private repeatCount = 0;

  constructor(options: KillAimerOptions) {
    this.options = options;
  }

  /** Whether a kind of write is due that has had no kill. */
  get hasUntestedKind(): boolean {
    const { kinds, clock } = this.options;
    const due = kinds.next(clock.nowNs());
    return due !== undefined && due.missCount === 0 && !kinds.hasHadKill(due);
  }

  /** Resolves with one of the services, whose responses are then held, or with `undefined` for a kill without an aim. */
  async aim(appIds: readonly string[]): Promise<KillTarget | undefined> {
    const { kinds, links, clock, signal } = this.options;
    const startNs = clock.nowNs();
    const due = kinds.next(startNs);
    if (due === undefined || (kinds.hasHadKill(due) && ++this.repeatCount % randomKillInterval === 0)) return undefined;
    const dueRank = kinds.rank(due);
    const delay: LinkRule = {
      trafficShape: (_, to) => (appIds.includes(to) ? { delayMs: responseDelayMs } : undefined),
    };
    links.addRule(delay);
    // A write that is seen in the first moments may have had its response before the delay began.
    await abortableSleep(responseDelayMs, signal);
    let target: KillTarget | undefined;
    let waitedMs = 0;
    while (target === undefined && waitedMs < waitsMs.anyWrite && !signal.aborted) {
      await abortableSleep(pollMs, signal);
      waitedMs = (clock.nowNs() - startNs) / 1e6;
      const kind = kinds
        .seenSince(clock.nowNs() - writeAgeMsMax * 1e6)
        .find(
          (seen) =>
            kinds.rank(seen) <= dueRank || waitedMs > (kinds.hasHadKill(seen) ? waitsMs.untestedKind : waitsMs.dueKind),
        );
      const appId = kind && links.findAwaitingResponse(appIds);
      if (kind === undefined || appId === undefined) continue;
      if (kinds.rank(kind) > dueRank) kinds.onMiss(dueRank);
      kinds.onKill(kind);
      target = this.holdResponses(appId, kind.lastKey);
    }
    if (target === undefined) kinds.onMiss(Infinity);
    links.removeRule(delay);
    return target;
  }

  private holdResponses(appId: string, key: string): KillTarget {
    const { links } = this.options;
    const hold: LinkRule = { trafficShape: (_, to) => (to === appId ? { mode: 'hold' } : undefined) };
    links.addRule(hold);
    return { appId, key, release: () => links.removeRule(hold) };
  }
}
