// Finds the task that holds an ordering key. A claim does not record that, because it would cost every task a write.
// Instead, a task leaves the hint kh/<key> when it is handed the key, or leaves run/ with it. Earlier releases write
// fewer hints and may leave them, so a hint is verified, and without one the beginning of each index is searched.

import type { Kvorum, Step } from '../../../client/index.js';
import { tryParseRecord } from '../../common/json-record.js';
import { readPages } from '../../common/pages.js';
import type { TaskKeys } from './layout.js';
import { scanWithinBudget, type ScanBudget, type TaskReader } from './locate.js';
import type { TaskQueueEntry } from './records.js';

const scannedKeysMax = 2_000;

export function buildHolderHint(layout: TaskKeys, { id, key, holdsKey }: TaskQueueEntry): Step[] {
  return key === undefined || holdsKey !== true ? [] : [{ put: layout.keyHolderPrefix + key, value: id }];
}

/** It reads each index once, so use it for one report only. */
export class KeyHolders {
  readonly #kv: TaskReader;
  readonly #scanBudget: ScanBudget;
  readonly #holdersByIndex = new Map<string, Promise<Map<string, string>>>();

  constructor(kv: TaskReader, scanBudget: ScanBudget) {
    this.#kv = kv;
    this.#scanBudget = scanBudget;
  }

  /** Returns the id of the holder. `holdsKey` verifies a hint. */
  async find(layout: TaskKeys, key: string, holdsKey: (id: string) => Promise<boolean>): Promise<string | undefined> {
    const [counter, hint] = await Promise.all([
      this.#kv.get(layout.orderingKeyPrefix + key),
      this.#kv.get(layout.keyHolderPrefix + key),
    ]);
    if (counter === undefined) return undefined;
    if (hint !== undefined && (await holdsKey(hint.text()))) return hint.text();
    for (const index of [layout.running, layout.dead, layout.partitionPrefixFor({ id: '', key }), layout.delayed]) {
      const holders = this.#holdersByIndex.get(index) ?? this.#scan(index);
      this.#holdersByIndex.set(index, holders);
      const id = (await holders).get(key);
      if (id !== undefined) return id;
    }
    return undefined;
  }

  async #scan(prefix: string): Promise<Map<string, string>> {
    const idsByKey = new Map<string, string>();
    for await (const { value } of scanWithinBudget(this.#kv, { prefix, limit: scannedKeysMax }, this.#scanBudget)) {
      const queueEntry = tryParseRecord<TaskQueueEntry>(value, { id: 'string' });
      if (queueEntry?.holdsKey === true && queueEntry.key !== undefined) idsByKey.set(queueEntry.key, queueEntry.id);
    }
    return idsByKey;
  }
}

/** Deletes the hints of keys that no task holds. Earlier releases leave them. */
export async function sweepHolderHints(kv: Kvorum, layout: TaskKeys, signal: AbortSignal): Promise<void> {
  for await (const page of readPages(kv, { prefix: layout.keyHolderPrefix, keysOnly: true, limit: 64, signal })) {
    const counterOf = (hint: string): string => layout.orderingKeyPrefix + hint.slice(layout.keyHolderPrefix.length);
    const counters = await kv.getMany(page.map(({ keyText }) => counterOf(keyText)));
    for (const { keyText } of page.filter((_, at) => counters[at] === undefined)) {
      await kv.txn({ compare: [{ key: counterOf(keyText), exists: false }], success: [{ delete: keyText }] });
    }
  }
}
