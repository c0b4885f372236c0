// Runs the kit's search for logs, task queues and services over a node's own reads, all at one revision.

import type { ByteString } from '../../base/bytes.js';
import { discoverKit, type KitResource } from '../../kit/internal.js';
import type { RouteContext } from './route.js';
import { readChildren } from './tree-level.js';

export function discoverKitInSpan(
  context: RouteContext,
  span: { readonly start?: ByteString | undefined; readonly end?: ByteString | undefined },
): Promise<{ items: KitResource[]; more: boolean }> {
  let revision: number | undefined;
  return discoverKit({
    concurrentListingsMax: 1,
    signal: context.request.signal,
    async list(prefix, wanted, after) {
      const query = { ...span, prefix, after, revision, keysOnly: true, isRevisionApplied: revision !== undefined };
      const level = await readChildren(context, query, wanted);
      revision = level.revision;
      return level.children;
    },
    get: (key) => context.backend.withClient(context.callOptions.principal, (kv) => kv.get(key)),
  });
}
