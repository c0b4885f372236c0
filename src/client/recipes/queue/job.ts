// Implements `Job`, the worker's handle on a claimed queue item. The worker either completes the job, which
// deletes the item, or gives it back to the queue.

import { KvorumError } from '../../../base/errors.js';
import type { Revision } from '../../../kv/commands.js';
import { checkOptions } from '../../arguments.js';
import { rejectExtraArguments } from '../../calls/extra-arguments.js';
import type { Entry } from '../../entry.js';
import type { Kvorum } from '../../api.js';
import type { LeaseState, WriteOptions } from '../../options.js';
import type { Transaction } from '../../transactions/types.js';
import { commitWithoutResults, retryTxn } from '../retry-txn.js';
import type { Job } from '../types.js';
import type { Claim } from './claimer.js';
import { withoutFences } from '../../calls/fences.js';

export class OpenJob implements Job {
  readonly key: string;
  readonly token: Revision;
  readonly entry: Entry;
  readonly lease: LeaseState;
  readonly #kv: Pick<Kvorum, 'txn'>;
  readonly #onEnd: (job: OpenJob) => void;
  readonly #controller = new AbortController();
  #hasEnded = false;

  /** `onEnd` is called when the claim is known to be gone. */
  constructor(kv: Pick<Kvorum, 'txn'>, claim: Claim, lease: LeaseState, onEnd: (job: OpenJob) => void) {
    this.#kv = kv;
    this.entry = claim.item;
    this.key = claim.key;
    this.token = claim.token;
    this.lease = lease;
    this.#onEnd = onEnd;
  }

  get signal(): AbortSignal {
    // `isAlive` checks the clock, so the signal is correct even if the process was just resumed and its
    // timers have not run yet.
    if (!this.#hasEnded && !this.lease.isAlive) this.abort(this.lease.signal.reason);
    return this.#controller.signal;
  }

  async done(options: WriteOptions = {}): Promise<void> {
    const { key, token } = this;
    // A write can have only one guard. If the caller supplies the guard, the compare still verifies that the
    // claim exists.
    const { succeeded } = await commitWithoutResults(
      this.#kv,
      {
        compare: [{ key, createRevision: token }],
        success: [{ delete: this.entry.keyText }, { delete: key }],
      },
      { guard: this, ...checkOptions(options, 'txn') },
    );
    this.#end();
    if (!succeeded) throw new KvorumError('GUARD_FAILED', 'the claim on the job was lost; nothing was changed');
  }

  async giveBack(options: WriteOptions = {}): Promise<void> {
    if (this.#hasEnded) return;
    await commitWithoutResults(this.#kv, this.#unclaimTransaction, checkOptions(options, 'txn'));
    this.#end();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // Keep retrying in the background after a failure. Other jobs may keep the lease alive, so the claim
    // would not expire by itself.
    await this.giveBack().catch(() => void this.#giveBackEventually());
  }

  /** Signals the worker to stop. */
  abort(reason: unknown): void {
    withoutFences(() => this.#controller.abort(reason));
  }

  async #giveBackEventually(): Promise<void> {
    if (this.lease.isAlive) await retryTxn(this.#kv, this.#unclaimTransaction, this.lease).catch(() => undefined);
    this.#end();
  }

  get #unclaimTransaction(): Transaction {
    return { compare: [{ key: this.key, createRevision: this.token }], success: [{ delete: this.key }] };
  }

  #end(): void {
    this.#hasEnded = true;
    this.#onEnd(this);
  }
}

rejectExtraArguments(OpenJob.prototype, { done: 1, giveBack: 1 });
