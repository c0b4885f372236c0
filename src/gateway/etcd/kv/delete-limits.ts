// Refuses an oversized range delete before it is submitted. Otherwise every member would stop applying writes while it
// collects the keys, only to refuse the delete. That check at apply stays the authority, so this one may miss a delete.
// It must never refuse a valid one, and it never sees a retry, which might already be applied.

import { KvorumError } from '../../../base/errors.js';
import { kvLimits, type KeySpan, type Revision } from '../../../kv/commands.js';
import { commandLevels } from '../../../kv/format-level.js';
import { bulkLimitsForLevel } from '../../../kv/operations/keys/range-prefetch.js';
import type { BackendCallOptions } from '../../backend.js';
import { gatewayPrincipal } from '../../context.js';
import type { EtcdContext } from '../context.js';
import { etcdErrors } from '../errors.js';
import type { EtcdCall } from '../service.js';
import { ReadView, spanAfter, type Page } from './view.js';
import { rangeDeleteTimeoutMs } from './writes.js';

const consistency = { kind: 'serializable' } as const;
const pageKeysMax = 2_000;

/**
 * Throws "request is too large" if the command exceeds the limits at a linearizable revision, which is requested only
 * if the local state exceeds them. `ranges` are those of all its branches, and `selectRanges` returns those that it
 * would delete in a given state.
 */
export async function checkDeleteLimits(
  context: EtcdContext,
  call: EtcdCall,
  ranges: readonly KeySpan[],
  selectRanges: (view: ReadView) => Promise<readonly KeySpan[]>,
): Promise<void> {
  const { backend } = context;
  // A caller that will be denied must not learn how many keys there are.
  const mayDelete = (range: KeySpan): boolean => backend.getPermissions(call.principal)?.write.covers(range) === true;
  const isAllowed = (): boolean => backend.isAccessEnabled() === false || ranges.every(mayDelete);
  try {
    if (!isAllowed() || !(await exceedsLimits(context, call, ranges, 0))) return;
    const revision = await backend.readIndex(context.backendCallOptions(call));
    const selected = await selectRanges(new ReadView(context, call, revision));
    if (isAllowed() && (await exceedsLimits(context, call, selected, revision))) throw etcdErrors.requestTooLarge;
  } catch (error) {
    if (!KvorumError.is(error, 'COMPACTED')) throw error;
  }
}

/** Reads little more than the limits allow, however large the ranges are. Revision 0 is the latest on this node. */
async function exceedsLimits(
  context: EtcdContext,
  call: EtcdCall,
  ranges: readonly KeySpan[],
  revision: Revision,
): Promise<boolean> {
  const { backend } = context;
  const { keysMax, bytesMax } = bulkLimitsForLevel(context.cluster().formatLevel, commandLevels);
  // A user may have the right to delete keys that it may not read.
  const options = (): BackendCallOptions => ({
    ...context.backendCallOptions(call, rangeDeleteTimeoutMs),
    principal: gatewayPrincipal,
  });
  let keyCount = 0;
  for (const range of ranges) {
    const scanLimits = { countMax: keysMax - keyCount };
    keyCount += (await backend.query({ kind: 'count', ...range, revision, consistency, scanLimits }, options())).count;
    if (keyCount > keysMax) return true;
  }
  if (keyCount * kvLimits.keyBytesMax <= bytesMax) return false;
  const query = { kind: 'range', limit: pageKeysMax, reverse: false, keysOnly: true, revision, consistency } as const;
  let bytes = 0;
  for (const range of ranges) {
    for (let rest: KeySpan | undefined = range; rest !== undefined;) {
      const { records, more }: Page = await backend.query({ ...query, ...rest }, options());
      for (const { key } of records) bytes += key.length;
      if (bytes > bytesMax) return true;
      const last = records.at(-1);
      // Listing costs far more than counting, so it goes on only while the keys are long enough to reach the limit.
      const hasLongKeys = records.some(({ key }) => key.length * keyCount > bytesMax);
      rest = more && hasLongKeys && last !== undefined ? spanAfter(range, last.key, false) : undefined;
    }
  }
  return false;
}
