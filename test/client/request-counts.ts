// Counts what recipes ask of the cluster through a client, and how many entries they receive.

import type { Kvorum, StepResult } from '../../src/client/index.js';

export class RequestCounts {
  transactions = 0;
  /** Transactions, ranges, pages of history and watches. */
  requests = 0;
  entries = 0;

  /** Replaces methods of `kv` with ones that count. */
  observe<Client extends Kvorum>(kv: Client): Client {
    const [txn, range, watch] = [kv.txn.bind(kv), kv.range.bind(kv), kv.watch.bind(kv)];
    const changesSince = kv.changesSince.bind(kv);
    kv.txn = async (...args) => {
      this.transactions++;
      this.requests++;
      const result = await txn(...args);
      this.entries += entriesIn(result.results);
      return result;
    };
    kv.changesSince = async (...args) => {
      this.requests++;
      const page = await changesSince(...args);
      this.entries += page.events.length;
      return page;
    };
    kv.watch = (...args) => {
      this.requests++;
      return watch(...args);
    };
    kv.range = (...args) => {
      this.requests++;
      const found = range(...args);
      const count = (): void => void this.entries++;
      return {
        get revision() {
          return found.revision;
        },
        all: () => found.all(),
        async *[Symbol.asyncIterator]() {
          for await (const entry of found) {
            count();
            yield entry;
          }
        },
      };
    };
    return kv;
  }
}

function entriesIn(results: readonly StepResult[]): number {
  let sum = 0;
  for (const { entry, entries = [], transaction } of results) {
    sum += (entry === undefined ? 0 : 1) + entries.length + entriesIn(transaction?.results ?? []);
  }
  return sum;
}
