// `kvorum import --from-etcd`: copies the keys of a running etcd cluster as of one revision. The cluster's
// revision is raised past etcd's first, so revisions and fencing tokens keep rising for the clients that move.

import { checkKey, checkValue } from '../../client/arguments.js';
import { allowLargeValue } from '../../client/copied-value.js';
import { KvorumError, type KvorumClient } from '../../client/index.js';
import type { Message } from '../../gateway/etcd/proto/schema.js';
import {
  splitIntoBatches,
  writeBatch,
  type ImportCounts,
  type ImportOptions,
  type NumberedLine,
} from '../backups/import.js';
import { bumpRevisionOrWarn } from '../../mirror/raise-revision.js';
import { escapeKey } from '../../base/escapes.js';
import { printMessage, writeJson, writeLine } from '../terminal/output.js';
import { progressBar, Progress } from '../terminal/progress.js';
import type { EtcdSource } from './source.js';

export interface EtcdImportOptions extends Omit<ImportOptions, 'file'> {
  /** Succeed even if etcd's revision moves during the import. */
  readonly force: boolean;
}

/**
 * The desired size of a page. etcd limits a page only by its number of keys, so that number is adjusted to
 * the sizes seen so far.
 */
const pageBytesTarget = 8 * 1_048_576;
const pageKeysMin = 16;
const pageKeysMax = 512;
const allKeys = { key: '\0', range_end: '\0' } as const;

export async function importFromEtcd(
  client: KvorumClient,
  source: EtcdSource,
  options: EtcdImportOptions,
): Promise<void> {
  const { json, force, keepRevision = false, timeoutMs, signal } = options;
  const { header, count: total } = await source.range({ ...allKeys, count_only: true });
  const revision = header?.revision ?? 0;
  const raisePast = async (newest: number): Promise<void> => {
    const warning = keepRevision ? undefined : await bumpRevisionOrWarn(client, newest + 1, { timeoutMs, signal });
    if (warning !== undefined) printMessage(warning);
  };
  await raisePast(revision);
  const counts: ImportCounts & { leased: number } = { written: 0, same: 0, left: 0, leased: 0 };
  let read = 0;
  const entries = async function* (): AsyncGenerator<NumberedLine> {
    for await (const page of readPages(source, revision)) {
      if (!force) checkUnchanged(revision, page);
      for (const kv of page.kvs) {
        read++;
        // Skip leased keys: their lease belongs to a client of etcd, so in kvorum they would never expire.
        if (kv.lease === 0) yield toNumberedLine(kv, read);
        else counts.leased++;
      }
    }
  };
  const progress = json
    ? undefined
    : new Progress(`importing revision ${revision} of etcd`, () => progressBar(read, total));
  try {
    for await (const batch of splitIntoBatches(entries())) await writeBatch(client, batch, options, counts);
  } finally {
    progress?.end();
  }
  const last = await source.range({ key: '\0', count_only: true });
  if (!force) checkUnchanged(revision, last);
  const latestRevision = last.header?.revision ?? revision;
  if (latestRevision > revision) {
    await raisePast(latestRevision);
    printMessage(
      `warning: etcd is at revision ${latestRevision}; its changes after revision ${revision} were not copied`,
    );
  }
  if (json) await writeJson({ ...counts, revision, latestRevision });
  else await writeLine(summarizeImport(counts, revision));
}

async function* readPages(source: EtcdSource, revision: number): AsyncGenerator<Message<'RangeResponse'>> {
  for (let key: string = allKeys.key, limit = pageKeysMin; ;) {
    const page = await source.range({ ...allKeys, key, limit, revision });
    yield page;
    const last = page.kvs.at(-1);
    if (!page.more || last === undefined) return;
    key = `${last.key}\0`;
    const bytes = page.kvs.reduce((sum, kv) => sum + kv.key.length + kv.value.length, 0);
    limit = Math.min(Math.max(Math.floor((pageBytesTarget * page.kvs.length) / bytes), pageKeysMin), pageKeysMax);
  }
}

function checkUnchanged(revision: number, { header }: Message<'RangeResponse'>): void {
  const latest = header?.revision ?? revision;
  if (latest <= revision) return;
  throw new KvorumError(
    'CONFLICT',
    `etcd's revision moved from ${revision} to ${latest} during the import, so the copy is out of date; stop its writers, delete the imported keys and import again, or accept that with --force`,
  );
}

function toNumberedLine(kv: Message<'KeyValue'>, lineNumber: number): NumberedLine {
  const key = Buffer.from(kv.key, 'latin1');
  try {
    checkKey(key);
    return { key, value: checkValue(allowLargeValue(kv.value)), modRevision: kv.mod_revision, lineNumber };
  } catch (error) {
    if (!KvorumError.is(error)) throw error;
    throw new KvorumError(error.code, `cannot import the key ${escapeKey(key.subarray(0, 100))}: ${error.message}`);
  }
}

function summarizeImport({ written, same, left, leased }: ImportCounts & { leased: number }, revision: number): string {
  const existing = left === 0 ? '' : `, ${left} skipped (a different value exists)`;
  return `copied revision ${revision} of etcd: wrote ${written} ${written === 1 ? 'key' : 'keys'}, ${same} already had the same value, ${leased} skipped (attached to a lease)${existing}`;
}
