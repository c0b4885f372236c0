// Finds the event logs, task queues and services of `kvorum/kit` by the layout of their keys. There is no registry
// of them, so it walks the key tree breadth first, within a bound on its reads.

import { fromByteString, type ByteString } from '../../base/bytes.js';
import { parseInstance } from '../../kit/service/layout.js';
import { decodeUtf8 } from './reply.js';
import type { RouteContext } from './route.js';
import { readChildren, type TreeChild } from './tree-level.js';

export interface KitResource {
  readonly kind: 'log' | 'queue' | 'service';
  readonly prefix: string;
}

/** A directory costs one seek to find, and one to list. */
const keySeeksMax = 4_000;
const rootChildrenMax = 1_000;
/** A directory with more children probably holds records. */
const childrenMax = 200;
const instanceProbesMax = 3;

export async function discoverKit(
  context: RouteContext,
  span: { readonly start?: ByteString | undefined; readonly end?: ByteString | undefined },
): Promise<{ items: KitResource[]; more: boolean }> {
  const items: KitResource[] = [];
  const pending: ByteString[] = [''];
  let [seeks, isCutShort] = [0, false];
  let revision: number | undefined;
  for (const prefix of pending) {
    if (seeks >= keySeeksMax || context.request.signal.aborted) return { items, more: true };
    const wanted = prefix === '' ? rootChildrenMax : childrenMax;
    const level = await readChildren(
      context,
      { ...span, prefix, revision, keysOnly: true, isRevisionApplied: revision !== undefined },
      wanted,
    );
    const directories = level.children.filter(({ record }) => record === undefined).map(({ key }) => key);
    revision = level.revision;
    seeks += 1 + directories.length;
    isCutShort ||= level.children.length === wanted && (prefix === '' || directories.length > 0);
    const text = decodeUtf8(prefix);
    const kind = text ? await detectKind(context, prefix, level.children) : undefined;
    if (text && kind !== undefined) items.push({ kind, prefix: text });
    // The followers of a log can have task queues.
    if (kind === 'log') pending.push(...directories.filter((key) => key === `${prefix}c/`));
    else if (kind !== 'queue') pending.push(...directories.filter((key) => key !== 'kvorum/'));
  }
  return { items, more: isCutShort };
}

async function detectKind(
  context: RouteContext,
  prefix: ByteString,
  children: readonly TreeChild[],
): Promise<KitResource['kind'] | undefined> {
  const names = new Set(children.map(({ key }) => key.slice(prefix.length)));
  const count = (...wanted: string[]): number => wanted.filter((name) => names.has(name)).length;
  if (count('e/', 'c/', 's/', 'about') >= 2) return 'log';
  if ((names.has('t/') && count('q/', 'at/', 'kw/', 'run/', 'dead/', 'x/') > 0) || count('cron/', 'ct/') === 2) {
    return 'queue';
  }
  const leased = children.filter(({ key, record }) => record?.leaseId && /[0-9a-f]{32}$/.test(key));
  for (const { key } of leased.slice(0, instanceProbesMax)) {
    const entry = await context.backend.withClient(context.callOptions.principal, (kv) => kv.get(fromByteString(key)));
    if (entry !== undefined && parseInstance(entry) !== undefined) return 'service';
  }
  return undefined;
}
