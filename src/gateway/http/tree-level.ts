// Reads one level of the keys, with `/` as the separator. Each subtree is skipped by one seek, so the cost depends on
// the number of children and not on the number of keys below them.

import { prefixEnd, type ByteString } from '../../base/bytes.js';
import { nextKey } from '../../client/internal.js';
import type { KeyRecord, Revision } from '../../kv/commands.js';
import { invalidArgumentError } from './problem.js';
import type { RouteContext } from './route.js';

/** After reading this many bytes of values, a request reads only keys. */
const valueBytesMax = 8 * 1_048_576;
/** The size of the first read after a seek. Reads double in size until one runs into a subtree. */
const batchKeysMin = 4;

export interface TreeChildrenQuery {
  readonly prefix?: ByteString | undefined;
  readonly start?: ByteString | undefined;
  readonly end?: ByteString | undefined;
  readonly after?: ByteString | undefined;
  readonly revision?: Revision | undefined;
  /** This node has served `revision` before, so no read needs a quorum. */
  readonly isRevisionApplied?: boolean;
  readonly keysOnly?: boolean;
}

export interface TreeChild {
  readonly key: ByteString;
  /** Absent for a directory. */
  readonly record?: KeyRecord;
  readonly hasValue?: boolean;
}

/** Reads `wanted` children, if there are that many. */
export async function readChildren(
  { backend, callOptions }: RouteContext,
  given: TreeChildrenQuery,
  wanted: number,
): Promise<{ children: TreeChild[]; revision: Revision }> {
  const { prefix = '' } = given;
  // `undefined` sorts last.
  const [end] = [prefixEnd(prefix), given.end].sort();
  const children: TreeChild[] = [];
  let { revision } = given;
  let start = firstKeyToRead(given);
  let [batch, valueBytes] = [batchKeysMin, 0];
  while (start !== undefined && (end === undefined || start < end) && children.length < wanted) {
    const keysOnly = given.keysOnly === true || valueBytes > valueBytesMax;
    // The first read fixes the revision, so the later ones need no quorum.
    const consistency =
      children.length === 0 && given.isRevisionApplied !== true ? undefined : ({ kind: 'serializable' } as const);
    const limit = Math.min(batch, wanted - children.length);
    const query = {
      kind: 'range',
      start,
      end,
      limit,
      reverse: false,
      keysOnly,
      revision,
      consistency,
    } as const;
    const page = await backend.query(query, callOptions);
    revision = page.revision;
    const before = children.length;
    for (const record of page.records) {
      valueBytes += record.value.length;
      if (start === undefined || record.key < start) continue;
      const directory = childDirectory(record.key, prefix);
      children.push(directory === undefined ? { key: record.key, record, hasValue: !keysOnly } : { key: directory });
      start = keyAfterChild(record.key, prefix);
    }
    if (!page.more) break;
    batch = children.length - before < page.records.length ? batchKeysMin : Math.min(2 * batch, 1_000);
  }
  return { children, revision: revision ?? (await backend.readIndex(callOptions)) };
}

function firstKeyToRead({ prefix = '', start = '', after }: TreeChildrenQuery): ByteString | undefined {
  if (after !== undefined && !after.startsWith(prefix))
    throw invalidArgumentError('after must start with prefix; give the last child of the previous page');
  const first = after === undefined ? prefix : keyAfterChild(after, prefix);
  return first === undefined || first > start ? first : start;
}

/** The child directory that holds the key; `undefined` if the key is itself a child. */
function childDirectory(name: ByteString, prefix: ByteString): ByteString | undefined {
  const at = name.indexOf('/', prefix.length);
  return at === -1 ? undefined : name.slice(0, at + 1);
}

function keyAfterChild(name: ByteString, prefix: ByteString): ByteString | undefined {
  const directory = childDirectory(name, prefix);
  return directory === undefined ? nextKey(name) : prefixEnd(directory);
}
