// Finds event logs, task queues and services by the layout of their keys. There is no registry of them, so it walks the
// key tree breadth first, within a bound on its reads.

import { fromByteString, toByteString, toBytes, type ByteString } from '../../base/bytes.js';
import { tryDecodeUtf8 } from '../../base/escapes.js';
import type { Entry } from '../../client/index.js';
import { parseInstance } from '../service/layout.js';
import { parseIndexValue } from '../task/queue/sweeper.js';
import { namesByKind } from './key-classifier.js';

export interface KitResource {
  readonly kind: 'log' | 'queue' | 'service';
  readonly prefix: string;
}

export interface KeyTreeChild {
  readonly key: ByteString;
  /** Absent for a directory. */
  readonly record?: { readonly leaseId: number };
}

/** The keys, with `/` as the separator. */
export interface KeyTree {
  /** How many directories may be listed at once. */
  readonly concurrentListingsMax: number;
  readonly signal?: AbortSignal;
  /** Returns the first `wanted` children of a directory, or those that follow its child `after`. */
  list(prefix: ByteString, wanted: number, after?: ByteString): Promise<readonly KeyTreeChild[]>;
  get(key: Uint8Array): Promise<Entry | undefined>;
}

/** A directory costs one seek to find, and one to list. */
const keySeeksMax = 4_000;
const rootChildrenMax = 1_000;
/** A directory with more children probably holds records, so the rest of it is searched last. */
const childrenMax = 200;
const instanceProbesMax = 3;
/** How many `/` an id of `once` may contain. The records of one with more are taken for a queue. */
const idDepthMax = 8;
/** Listing this many keys costs about as much as a seek. */
const keysPerSeek = 20;
/** The records of the HTTP API's idempotency keys. */
const skippedDirectory = 'kvorum/requests/';

/** A prefix may end in any separator, so `jobs:t/` is the child `t/` of the prefix `jobs:`. */
const childPattern = /^(.*[^\p{L}\p{N}])([a-z]+\/|about)$/su;
export const indexNames = ['q/', 'at/', 'kw/', 'run/', 'dead/', 'x/'];

interface Listing {
  readonly directory: ByteString;
  readonly after?: ByteString | undefined;
}

/** `more` is true if some directories were not searched. */
export async function discoverKit(tree: KeyTree): Promise<{ items: KitResource[]; more: boolean }> {
  const layouts = new LayoutDetector();
  const pending: Listing[] = [{ directory: '' }];
  const unfinished: Listing[] = [];
  const items: KitResource[] = [];
  let seeks = 0;
  const search = async ({ directory, after }: Listing): Promise<void> => {
    const wanted = directory === '' ? rootChildrenMax : childrenMax;
    const children = await tree.list(directory, wanted, after);
    const directories = children.filter(({ record }) => record === undefined).map(({ key }) => key);
    seeks += 1 + directories.length + (after === undefined ? 0 : children.length / keysPerSeek);
    if (children.length === wanted) unfinished.push({ directory, after: children.at(-1)?.key });
    for (const { key } of children) items.push(...layouts.add(key));
    const prefix = tryDecodeUtf8(fromByteString(directory));
    if (prefix && after === undefined && (await hasInstance(tree, children))) items.push({ kind: 'service', prefix });
    for (const key of directories) if (key !== skippedDirectory && !layouts.owns(key)) pending.push({ directory: key });
  };
  const hasMore = (): boolean => pending.length + unfinished.length > 0;
  while (hasMore() && seeks < keySeeksMax && tree.signal?.aborted !== true) {
    await Promise.all((pending.length > 0 ? pending : unfinished).splice(0, tree.concurrentListingsMax).map(search));
  }
  const resources: KitResource[] = [];
  for (const item of items) {
    const isInDoubt = item.kind === 'queue' && layouts.hasOnlyEndedTasks(item.prefix) && tree.signal?.aborted !== true;
    if (!isInDoubt || !(await belongsToOnce(tree, item.prefix))) resources.push(item);
  }
  return { items: resources, more: hasMore() };
}

/** `once` has the layout of a queue whose tasks have all ended. Only its index values name a retention. */
async function belongsToOnce(tree: KeyTree, prefix: string): Promise<boolean> {
  let directory = toByteString(toBytes(`${prefix}x/`));
  for (let depth = 0; depth <= idDepthMax; depth++) {
    const [child] = await tree.list(directory, 1);
    if (child === undefined) return false;
    if (child.record !== undefined) {
      const entry = await tree.get(fromByteString(child.key));
      return entry !== undefined && parseIndexValue(entry).keepMs > 0;
    }
    directory = child.key;
  }
  return false;
}

/** Recognizes queues and logs by the names of their children, which may come from several listings. */
class LayoutDetector {
  readonly #namesByPrefix = new Map<string, Set<string>>();
  readonly #kindByPrefix = new Map<string, 'log' | 'queue'>();

  /** Returns the queue or log that this child reveals, if any. */
  add(child: ByteString): KitResource[] {
    const { prefix, name } = splitChild(child);
    if (prefix === '') return [];
    const names = (this.#namesByPrefix.get(prefix) ?? new Set()).add(name);
    this.#namesByPrefix.set(prefix, names);
    if (this.#kindByPrefix.has(prefix)) return [];
    const count = (...wanted: string[]): number => wanted.filter((one) => names.has(one)).length;
    const isQueue = (names.has('t/') && count(...indexNames) > 0) || count('cron/', 'ct/') === 2;
    if (!isQueue && count('e/', 'c/', 's/', 'about') < 2) return [];
    const kind = isQueue ? 'queue' : 'log';
    this.#kindByPrefix.set(prefix, kind);
    return [{ kind, prefix }];
  }

  hasOnlyEndedTasks(prefix: string): boolean {
    const names = this.#namesByPrefix.get(prefix);
    return namesByKind.queue.every((name) => names?.has(name) === (name === 't/' || name === 'x/'));
  }

  /** Whether the directory holds no other queue or log. The followers of a log, in `c/`, can have task queues. */
  owns(directory: ByteString): boolean {
    const { prefix, name } = splitChild(directory);
    const kind = this.#kindByPrefix.get(prefix);
    return kind !== undefined && name !== 'c/' && namesByKind[kind].includes(name);
  }
}

/** Both parts are empty if the kit cannot have written the child. */
function splitChild(child: ByteString): { prefix: string; name: string } {
  const [, prefix = '', name = ''] = childPattern.exec(tryDecodeUtf8(fromByteString(child)) ?? '') ?? [];
  return { prefix, name };
}

async function hasInstance(tree: KeyTree, children: readonly KeyTreeChild[]): Promise<boolean> {
  const leased = children.filter(({ key, record }) => record?.leaseId && /[0-9a-f]{32}$/.test(key));
  for (const { key } of leased.slice(0, instanceProbesMax)) {
    const entry = await tree.get(fromByteString(key));
    if (entry !== undefined && parseInstance(entry) !== undefined) return true;
  }
  return false;
}
