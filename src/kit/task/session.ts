// One session of a task worker: a lease, the registration key w/<id> attached to it, and the loops that run
// while both exist. A worker that loses its lease, or is unsure which tasks it has claimed, starts a new
// session with a new id.

import { KvorumError } from '../../base/errors.js';
import type { Lease, WatchEvent } from '../../client/index.js';
import { backoffMs, pause } from '../common/backoff.js';
import { newId } from '../common/ids.js';
import { Wakeup } from '../common/wakeup.js';
import { Claim } from './claim.js';
import { Claimer } from './claimer.js';
import { leaseLostError } from './errors.js';
import type { ExecutionHost } from './execution.js';
import { watchKeys } from './notifications.js';
import { requeueOrphans } from './recovery.js';
import { Scheduler } from './scheduler.js';
import type { Slots } from './slots.js';
import { Sweeper } from './sweeper.js';

/** How long a stopping worker lets its handlers run, so that those which are about to return can commit. */
const graceMs = 100;
/** How long a stopping worker tries to give its tasks back. The rest is requeued when its lease ends. */
const giveBackMs = 5_000;

/** Does some work, and returns how long to wait before the next call; `undefined` waits for a wakeup. */
type Job = () => Promise<number | undefined> | undefined;

export class Session {
  readonly #host: ExecutionHost;
  readonly #slots: Slots;
  readonly #lease: Lease;
  readonly #id: string;
  readonly #claimer: Claimer;
  readonly #scheduler: Scheduler;
  readonly #wakeups: Readonly<Record<'claim' | 'members' | 'schedule' | 'sweep', Wakeup>>;
  /** Aborts when the session begins to end. */
  readonly #ending = new AbortController();
  /** Aborts when claims may no longer retry their writes. */
  readonly #ended = new AbortController();
  /**
   * Whether this worker has the lowest id. Only that worker makes delayed tasks ready and deletes expired
   * records, since two at once would only waste work.
   */
  #isFirst = false;
  #needsRecovery = false;
  /** How many times the queue's watch has started. Before each start it may have missed a cancellation request. */
  #gaps = 0;
  #gapsChecked = 0;

  constructor(host: ExecutionHost, slots: Slots, lease: Lease) {
    const { queue, report } = host;
    this.#host = host;
    this.#slots = slots;
    this.#lease = lease;
    this.#id = newId(queue.kv);
    this.#scheduler = new Scheduler(queue);
    const wakeup = (): Wakeup => new Wakeup(queue.kv.clock);
    this.#wakeups = { claim: wakeup(), members: wakeup(), schedule: wakeup(), sweep: wakeup() };
    const fail = (error: unknown): void => this.end(error);
    this.#claimer = new Claimer({
      queue,
      workerId: this.#id,
      slots,
      report,
      fail,
      onClaimed: (claimed, isAlone) => {
        const claim = new Claim(queue, claimed, this.#ended.signal);
        slots.start(claim, { isAlone, isStopped: this.#ending.signal.aborted }, fail);
      },
    });
  }

  /** Ends the session. The first reason becomes the result of `run`. */
  end(reason: unknown): void {
    if (this.#ending.signal.aborted) return;
    this.#ending.abort(reason);
    for (const wakeup of Object.values(this.#wakeups)) wakeup.notify();
  }

  /** Runs until the session ends, and returns the reason. `onWorking` is called once the worker is registered. */
  async run(onWorking: () => void): Promise<unknown> {
    const { kv, layout } = this.#host.queue;
    const { signal } = this.#ending;
    const ending = new Promise((resolve) => signal.addEventListener('abort', resolve));
    this.#lease.signal.addEventListener('abort', () => {
      this.end(leaseLostError());
      this.#stopAll();
      this.#ended.abort();
    });
    this.#slots.onChange = () => this.#wakeups.claim.notify();
    let claiming: Promise<void> | undefined;
    try {
      await kv.put(layout.workers + this.#id, '', { lease: this.#lease, signal });
      onWorking();
      claiming = this.#startLoops();
      await ending;
    } catch (error) {
      this.end(error);
    }
    await this.#giveBack(claiming);
    return signal.reason;
  }

  /** Returns the promise of the claiming loop, the only one that the end of the session waits for. */
  #startLoops(): Promise<void> {
    const { kv, layout, keepMs } = this.#host.queue;
    const { claim, members, schedule, sweep } = this.#wakeups;
    const watches = [
      {
        prefixes: [layout.ready, layout.delayed, layout.cancels],
        filter: 'puts' as const,
        onStart: () => this.#onQueueGap(),
        onEvent: (event: WatchEvent) => this.#onQueueEvent(event),
      },
      {
        prefixes: [layout.workers],
        onStart: () => this.#onWorkersChanged(true),
        onEvent: ({ kind }: WatchEvent) => this.#onWorkersChanged(kind === 'delete'),
      },
    ];
    for (const wanted of watches) {
      watchKeys(kv, wanted, this.#ending.signal).catch((error: unknown) => this.end(error));
    }
    const sweeper = new Sweeper(kv, layout, keepMs);
    void this.#repeat(members, () => this.#updateMembers());
    void this.#repeat(schedule, () => (this.#isFirst ? this.#scheduler.moveDue() : undefined));
    void this.#repeat(sweep, () => (this.#isFirst ? sweeper.sweep() : undefined));
    return this.#repeat(claim, () => (this.#gaps > 0 ? this.#claimNext() : undefined));
  }

  async #repeat(wakeup: Wakeup, job: Job): Promise<void> {
    const { clock } = this.#host.queue.kv;
    const { signal } = this.#ending;
    for (let failures = 0; !signal.aborted;) {
      try {
        const waitMs = await job();
        failures = 0;
        if (waitMs !== 0) await wakeup.wait(waitMs);
      } catch (error) {
        if (KvorumError.is(error, 'CLOSED')) this.end(error);
        if (!signal.aborted) this.#host.report(error);
        await pause(clock, backoffMs(clock, ++failures, 100, 5_000), signal);
      }
    }
  }

  #onQueueGap(): void {
    this.#gaps++;
    this.#claimer.lanes.noteAdded();
    this.#scheduler.noteAdded();
    this.#wakeups.claim.notify();
    this.#wakeups.schedule.notify();
  }

  #onQueueEvent({ keyText, revision }: WatchEvent): void {
    const { ready, delayed, cancels } = this.#host.queue.layout;
    if (keyText.startsWith(ready)) {
      this.#claimer.lanes.noteAdded(keyText);
      this.#wakeups.claim.notify();
    } else if (keyText.startsWith(delayed)) {
      this.#scheduler.noteAdded(keyText);
      this.#wakeups.schedule.notify();
    } else {
      this.#onCancel(keyText.slice(cancels.length), revision);
    }
  }

  #onCancel(id: string, revision: number): void {
    this.#claimer.noteCancel(id, revision);
    for (const execution of this.#slots.active.keys()) {
      // An older request was seen by the claim, or was meant for an earlier task with this id.
      if (execution.claim.ticket.id === id && revision > execution.claim.revision) execution.cancel();
    }
  }

  #onWorkersChanged(mayHaveDied: boolean): void {
    this.#needsRecovery ||= mayHaveDied;
    this.#wakeups.members.notify();
  }

  async #claimNext(): Promise<number | undefined> {
    const { kv, layout } = this.#host.queue;
    const gaps = this.#gaps;
    if (this.#gapsChecked < gaps && this.#slots.active.size > 0) {
      const requests = await kv.range({ prefix: layout.cancels, keysOnly: true }).all();
      for (const { keyText, modRevision } of requests) {
        this.#onCancel(keyText.slice(layout.cancels.length), modRevision);
      }
    }
    this.#gapsChecked = gaps;
    return this.#claimer.claimNext();
  }

  async #updateMembers(): Promise<undefined> {
    const { queue, report } = this.#host;
    const workers = await queue.kv.range({ prefix: queue.layout.workers, keysOnly: true }).all();
    const rank = workers.findIndex(({ keyText }) => keyText === queue.layout.workers + this.#id);
    if (rank < 0) {
      this.end(leaseLostError());
      return;
    }
    this.#claimer.setRank(rank, workers.length);
    this.#isFirst = rank === 0;
    for (const name of ['claim', 'schedule', 'sweep'] as const) this.#wakeups[name].notify();
    if (!this.#needsRecovery) return;
    this.#needsRecovery = false;
    await requeueOrphans(queue, report).catch((error: unknown) => {
      this.#needsRecovery = true;
      throw error;
    });
  }

  async #giveBack(claiming: Promise<void> | undefined): Promise<void> {
    const { signal } = this.#ended;
    const givenBack = Promise.resolve(claiming).then(() => Promise.all(this.#slots.active.values()));
    const within = (ms: number): Promise<unknown> =>
      Promise.race([givenBack, this.#host.queue.kv.clock.sleep(ms, { signal }).catch(() => undefined)]);
    await within(graceMs);
    this.#stopAll();
    await within(giveBackMs);
    this.#ended.abort();
    await this.#lease.revoke({ timeoutMs: giveBackMs }).catch(() => undefined);
  }

  #stopAll(): void {
    for (const execution of this.#slots.active.keys()) execution.stop(!this.#lease.isAlive);
  }
}
