// Writes the lines of an import in batches. Each batch is one transaction, which also checks the keys' conditions. Keys
// that already have their value are skipped, so an interrupted import can be repeated without duplicate watch events.

import { escapeKey } from '../../base/escapes.js';
import { countOf } from '../../base/plural.js';
import { copyCalls } from '../../client/copy-calls.js';
import { storeLimits } from '../../client/engine/limits.js';
import { KvorumError, type CallOptions, type Entry, type KvorumClient } from '../../client/index.js';
import { allowLongTtl } from '../../client/leases/copied-ttl.js';
import { clusterTagOf, type NumberedLine } from '../import/entry-lines.js';
import { printMessage } from '../terminal/output.js';
import { decideImport, type ImportDecision, type WriteCondition } from './import-decision.js';
import { ImportIndexes } from './import-indexes.js';
import { readLeaseDeadlines } from './lease-deadlines.js';

export interface ImportWriterOptions {
  readonly writeCondition: WriteCondition;
  /** Write records of indexed collections, and mark their indexes as not built. */
  readonly invalidateIndexes?: boolean;
  readonly json: boolean;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

export interface ImportCounts {
  written: number;
  /** Keys that already had their value. */
  same: number;
  /** Keys skipped because their condition did not hold. */
  left: number;
  /** Keys skipped because their deadline has passed; absent if there are none. */
  expired?: number;
}

export type ImportLines = AsyncIterable<NumberedLine> | Iterable<NumberedLine>;
type DecidedLine = readonly [NumberedLine, ImportDecision];

/** Limits of one batch. A larger value gets a batch of its own. */
const batchKeysMax = 500;
const batchBytesMax = 524_288;
/** Maximum attempts for a batch whose outcome is unknown. */
const attemptsMax = 10;

export class ImportWriter {
  readonly counts: ImportCounts = { written: 0, same: 0, left: 0 };
  readonly #client: KvorumClient;
  readonly #options: ImportWriterOptions;
  readonly #callOptions: CallOptions;
  readonly #indexes: ImportIndexes;

  constructor(client: KvorumClient, options: ImportWriterOptions) {
    this.#client = client;
    this.#options = options;
    this.#callOptions = { timeoutMs: options.timeoutMs, signal: options.signal };
    this.#indexes = new ImportIndexes(client, options.invalidateIndexes === true, options);
  }

  /** Refuses the import before its first write, if it would change a record of an indexed collection. */
  async checkIndexes(lines: ImportLines): Promise<void> {
    for await (const batch of splitIntoBatches(lines)) {
      const changing = await this.selectWritten(await this.#indexes.find(batch));
      this.#indexes.allow(changing.map(({ key }) => key));
    }
    this.#indexes.endSearch();
  }

  /** The lines that `write` would write now. */
  async selectWritten(batch: readonly NumberedLine[]): Promise<NumberedLine[]> {
    const decided = await this.#decide(batch, (key) => this.#client.get(key, this.#callOptions));
    return decided.filter(([, { kind }]) => kind === 'written').map(([line]) => line);
  }

  async write(lines: readonly NumberedLine[]): Promise<void> {
    const batch = this.#indexes.withoutValidKeys(lines);
    await this.#indexes.find(batch);
    for (let attempt = 1; ; attempt++) {
      try {
        for (const [{ key }, { kind }] of await this.#commit(batch)) {
          this.counts[kind] = (this.counts[kind] ?? 0) + 1;
          if (kind === 'left' && !this.#options.json) printMessage(`skipped: ${escapeKey(key)}`);
        }
        return;
      } catch (error) {
        // A retry is safe: it reads the keys again and skips those that were written.
        const isUnknown = KvorumError.is(error) && error.outcome === 'unknown' && !this.#options.signal.aborted;
        if (!isUnknown || attempt >= attemptsMax) throw error;
      }
    }
  }

  printAdvice(): void {
    this.#indexes.printAdvice(this.counts.written > 0);
  }

  summarize(): string {
    const { written, same, left, expired } = this.counts;
    const skipped = left === 0 ? '' : `, ${left} skipped (a different value or deadline exists)`;
    const overdue = expired === undefined ? '' : `, ${expired} skipped (expired)`;
    return `wrote ${countOf(written, 'key')}, ${same} already had the same value${skipped}${overdue}`;
  }

  #commit(batch: readonly NumberedLine[]): Promise<DecidedLine[]> {
    return this.#client.transact(async (tx) => {
      const decided = await this.#decide(batch, (key) => tx.get(key));
      const writtenKeys: Uint8Array[] = [];
      for (const [{ key, value }, decision] of decided) {
        if (decision.kind !== 'written') continue;
        const { lease, expiresAtMs } = decision;
        if (lease !== undefined) tx.put(key, value, { lease });
        else tx.put(key, value, expiresAtMs === undefined ? {} : { ttlMs: ttlUntil(expiresAtMs) });
        writtenKeys.push(key);
      }
      for (const key of this.#indexes.allow(writtenKeys)) tx.delete(key);
      return decided;
    }, this.#callOptions);
  }

  async #decide(
    batch: readonly NumberedLine[],
    get: (key: Uint8Array) => Promise<Entry | undefined>,
  ): Promise<DecidedLine[]> {
    const entries = await Promise.all(batch.map(({ key }) => get(key)));
    const existing = entries.filter((entry) => entry !== undefined);
    const deadlines = await readLeaseDeadlines(this.#client, existing, this.#callOptions);
    const cluster = clusterTagOf(this.#client[copyCalls]().clusterId);
    const context = { writeCondition: this.#options.writeCondition, cluster, nowMs: Date.now() };
    return batch.map((line, at) => {
      const entry = entries[at];
      return [line, decideImport(line, { entry, deadline: entry && deadlines.get(entry.leaseId) }, context)];
    });
  }
}

function ttlUntil(expiresAtMs: number): number {
  return allowLongTtl(Math.max(storeLimits.leaseTtlMsMin, Math.ceil(expiresAtMs - Date.now())));
}

export async function* splitIntoBatches(entries: ImportLines): AsyncGenerator<NumberedLine[], void> {
  let batch = new Map<string, NumberedLine>();
  let bytes = 0;
  for await (const entry of entries) {
    const name = Buffer.from(entry.key).toString('latin1');
    const isFull = batch.size >= batchKeysMax || bytes + entry.value.length > batchBytesMax;
    // A transaction cannot write a key twice. A duplicate starts a new batch, so the last line wins.
    if (batch.size > 0 && (isFull || batch.has(name))) {
      yield [...batch.values()];
      batch = new Map();
      bytes = 0;
    }
    batch.set(name, entry);
    bytes += entry.key.length + entry.value.length;
  }
  if (batch.size > 0) yield [...batch.values()];
}
