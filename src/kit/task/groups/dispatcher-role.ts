// Runs the dispatcher in the worker whose role that is, once the queue has a task with a group or a priority. After any
// failure it begins a new term, which ends all earlier turns and reads the state again.

import { KvorumError } from '../../../base/errors.js';
import { sleepUnlessAborted } from '../../common/backoff.js';
import { waitForChange } from '../../common/changes.js';
import { DispatchState } from './dispatch-state.js';
import { Dispatcher, type DispatcherHost } from './dispatcher.js';

/** The longest that a new worker holds back its claims from the partitions for its first turns. */
const firstTurnsWaitMsMax = 1_000;
/** Two workers can both take the role until their watches agree, and must not replace each other in a tight loop. */
const termGapMs = 20;
const intakeFailureDelayMs = 1_000;

interface Term {
  readonly state: DispatchState;
  readonly dispatcher: Dispatcher;
  /** Aborts when the term is over. */
  readonly controller: AbortController;
  intakeRun?: Promise<void> | undefined;
}

export class DispatcherRole {
  readonly #host: DispatcherHost;
  readonly #sessionSignal: AbortSignal;
  readonly #onFirstTurns: () => void;
  /** Exists while this worker has the role. */
  #roleController: AbortController | undefined;
  #hasSeenBacklog = false;
  #term: Term | undefined;
  #haveWorkersChanged = false;
  #firstTurnsDeadlineMs: number | undefined;
  /** The revision that the worker must have seen to know its first turns. */
  #firstTurnsRevision = Infinity;

  constructor(host: DispatcherHost, sessionSignal: AbortSignal, onFirstTurns: () => void) {
    this.#host = host;
    this.#sessionSignal = sessionSignal;
    this.#onFirstTurns = onFirstTurns;
    sessionSignal.addEventListener('abort', () => this.#resign());
  }

  onWorkersOrLimitsChanged(): void {
    const { queue, workers, onWork } = this.#host;
    this.#firstTurnsDeadlineMs ??= workers.isDispatcher ? queue.kv.clock.nowMs() + firstTurnsWaitMsMax : -Infinity;
    this.#haveWorkersChanged = true;
    if (workers.isDispatcher && !this.#sessionSignal.aborted) this.#roleController ??= new AbortController();
    else this.#resign();
    onWork();
  }

  /** How long the worker should still wait before it claims, so that an urgent task that was ready goes first. */
  firstTurnsWaitMs(seenRevision: number): number | undefined {
    if (seenRevision >= this.#firstTurnsRevision) return undefined;
    const waitMs = (this.#firstTurnsDeadlineMs ?? 0) - this.#host.queue.kv.clock.nowMs();
    return waitMs > 0 ? waitMs : undefined;
  }

  /** Returns how long to wait before the next call, or `undefined` to wait for `onWork`. */
  async dispatchNext(): Promise<number | undefined> {
    const signal = this.#roleController?.signal;
    if (signal === undefined) return undefined;
    try {
      if (!this.#hasSeenBacklog) await this.#waitForBacklog(signal);
      else if (this.#term?.controller.signal.aborted !== false) await this.#beginTerm(signal);
      else return await this.#dispatch(this.#term);
    } catch (error) {
      this.#term?.controller.abort();
      this.#setFirstTurnsRevision(0);
      if (!signal.aborted) throw error;
    }
    return 0;
  }

  #resign(): void {
    this.#roleController?.abort();
    this.#term?.controller.abort();
    this.#roleController = this.#term = undefined;
  }

  #setFirstTurnsRevision(revision: number): void {
    if (this.#firstTurnsRevision !== Infinity) return;
    this.#firstTurnsRevision = revision;
    this.#onFirstTurns();
  }

  async #waitForBacklog(signal: AbortSignal): Promise<void> {
    const { kv, layout } = this.#host.queue;
    const range = { prefix: layout.groupIndexesPrefix };
    const { results, revision } = await kv.txn({ success: [{ range: { ...range, limit: 1, keysOnly: true } }] });
    this.#hasSeenBacklog = results[0]?.entries?.length === 1;
    if (this.#hasSeenBacklog) return;
    this.#setFirstTurnsRevision(0);
    await waitForChange(kv, [range], revision, signal);
  }

  async #beginTerm(roleSignal: AbortSignal): Promise<void> {
    const { queue, workers, lease, fail, onWork } = this.#host;
    const { kv, layout, clusterClock } = queue;
    if (this.#term !== undefined) await kv.clock.sleep(termGapMs, { signal: roleSignal });
    const { revision } = await kv.txn({
      success: [
        { put: layout.dispatcherKey, value: workers.ownId, lease: lease.id },
        { delete: { prefix: layout.turnsPrefix } },
      ],
    });
    const earlierOrder = [...(this.#term?.state.backlogs.turnOrder ?? [])].map(({ group }) => group);
    const state = new DispatchState(this.#host, earlierOrder);
    await clusterClock.sync();
    await state.load(revision);
    roleSignal.throwIfAborted();
    const controller = new AbortController();
    const term = (this.#term = { state, controller, dispatcher: new Dispatcher(this.#host, state, revision) });
    void state
      .follow(revision, controller.signal)
      .catch((error: unknown) => controller.signal.aborted || fail(error))
      .then(() => {
        controller.abort();
        onWork();
      });
    if (this.#firstTurnsRevision !== Infinity) return;
    // The first turns should include the tasks that have an ordering key.
    const drained = new AbortController();
    void this.#runIntake(term)?.then(() => drained.abort());
    await sleepUnlessAborted(kv.clock, firstTurnsWaitMsMax / 2, drained.signal);
  }

  async #dispatch(term: Term): Promise<number | undefined> {
    const { state, dispatcher, controller } = term;
    if (this.#haveWorkersChanged) state.onWorkersChanged();
    this.#haveWorkersChanged = false;
    void this.#runIntake(term);
    const isSearching = state.backlogs.nextSearch !== undefined && (await state.searchGroups());
    const waitMs = await dispatcher.dispatch();
    if (dispatcher.isSuperseded) controller.abort();
    if (waitMs !== 0 || dispatcher.ownTurnRevision > 0) this.#setFirstTurnsRevision(dispatcher.ownTurnRevision);
    return isSearching ? 0 : waitMs;
  }

  /** The intake runs beside the dispatcher, so that neither delays the other. */
  #runIntake(term: Term): Promise<void> | undefined {
    const { queue, reportError, onWork } = this.#host;
    const { state, controller } = term;
    if (!state.intake.hasWork) return term.intakeRun;
    return (term.intakeRun ??= state.intake
      .drain(controller.signal)
      .catch(async (error: unknown) => {
        if (!controller.signal.aborted && !KvorumError.is(error, 'CLOSED')) reportError(error);
        // A page whose commit has failed is not marked as unread, so only a new term finds it.
        await sleepUnlessAborted(queue.kv.clock, intakeFailureDelayMs, controller.signal);
        controller.abort();
      })
      .then(() => {
        term.intakeRun = undefined;
        onWork();
      }));
  }
}
