// Starts the sagas of programs/billing.js, retries their dead letters as an operator would, and checks that no step
// took effect twice.

import { z } from 'zod';
import { KvorumError, type KvorumClient } from '../../../src/client/index.js';
import { task, TaskError } from '../../../src/kit/index.js';
import type { Rig } from '../rig.js';

const Receipt = z.object({
  /** The release that began the saga. */
  code: z.int(),
  /** The release and the deployment that finished it. */
  release: z.int(),
  deployment: z.int(),
});

export type Receipt = z.infer<typeof Receipt>;

const startIntervalMs = 3_000;
const paymentDelayMs = 2_000;
/** One invoice in this many becomes a dead letter first. */
const deadLetterInterval = 5;

const queueOf = (kv: KvorumClient) =>
  task(kv, 'billing/invoices/', { input: z.object({ id: z.string(), failsOnce: z.boolean() }), output: Receipt });

/** Rethrows every error of `send` except the one for a saga that has run its steps. */
function ignoreEndedSaga(error: unknown): void {
  const state = KvorumError.is(error, 'CONFLICT') ? error.details.state : undefined;
  if (state !== 'ending' && state !== 'succeeded' && state !== 'dead') throw error;
}

export class Invoices {
  private readonly rig: Rig;
  private readonly kv: KvorumClient;
  private readonly queue: ReturnType<typeof queueOf>;
  private startedCount = 0;
  private finishedCount = 0;
  private retriedCount = 0;

  constructor(rig: Rig, kv: KvorumClient) {
    this.rig = rig;
    this.kv = kv;
    this.queue = queueOf(kv);
  }

  async run(stop: AbortSignal): Promise<void> {
    const { rig } = this;
    await rig.repeat(startIntervalMs, stop, async (round) => {
      const id = await this.start(round % deadLetterInterval === 0);
      void rig.guard('sagas', async () => {
        await rig.sleep(paymentDelayMs);
        await this.finish(id);
      });
    });
    await rig.until('the open invoices', () => this.finishedCount === this.startedCount);
    if (this.retriedCount === 0) return;
    rig.confirm('sagas', `${this.finishedCount} applied each step once, ${this.retriedCount} of them after a retry`);
  }

  /** Starts a saga, and returns its id once it has charged the customer. It then waits for `finish`. */
  async startAndCharge(): Promise<string> {
    const id = await this.start(false);
    await this.rig.until(`the charge of ${id}`, async () => (await this.readEffects(id)).has('charge'));
    return id;
  }

  /** Reports the payment, waits for the saga, and checks its effects. */
  async finish(id: string): Promise<Receipt> {
    const { rig, kv } = this;
    const handle = this.queue.handle(id);
    const awaitReceipt = () => rig.retry(() => handle.result({ signal: rig.signal }));
    await this.pay(id);
    const receipt = await awaitReceipt().catch(async (error: unknown) => {
      if (!(error instanceof TaskError) || error.error?.message !== 'the mail server is down') throw error;
      await rig.retry(() => kv.put(`billing/effects/${id}/repair`, '1'));
      await rig.retry(() => handle.retry());
      this.retriedCount++;
      // A saga that has forgotten its steps waits for the payment again. A correct one may have ended already.
      await rig.retry(() => handle.send('payment', null, { id: 'reminder' })).catch(ignoreEndedSaga);
      return awaitReceipt();
    });
    const { code, release } = receipt;
    if (code > release) throw new Error(`release ${release} finished ${id}, which release ${code} began`);
    const effects = await this.readEffects(id);
    for (const step of ['charge', 'mail', ...(code > 1 ? [`check-${code}`] : [])]) {
      const count = effects.get(step) ?? 0;
      if (count !== 1) throw new Error(`the step "${step}" of ${id} took effect ${count} times`);
    }
    await rig.retry(() => kv.batch([{ delete: { prefix: `billing/effects/${id}/` } }]));
    this.finishedCount++;
    return receipt;
  }

  /** The saga cannot end before the first attempt. It can end before a retry, if an earlier attempt was applied. */
  private async pay(id: string): Promise<void> {
    let attemptCount = 0;
    await this.rig.retry(async () => {
      const sent = this.queue.handle(id).send('payment', null, { id: 'payment' });
      await (++attemptCount === 1 ? sent : sent.catch(ignoreEndedSaga));
    });
  }

  private async start(failsOnce: boolean): Promise<string> {
    const id = `invoice-${++this.startedCount}`;
    await this.rig.retry(() => this.queue.start({ id, failsOnce }, { id }));
    return id;
  }

  /** How often each step took effect. */
  private async readEffects(id: string): Promise<Map<string, number>> {
    const prefix = `billing/effects/${id}/`;
    const entries = await this.rig.retry(() => this.kv.range({ prefix }).all());
    return new Map(entries.map((entry) => [entry.keyText.slice(prefix.length), Number(entry.text())]));
  }
}
