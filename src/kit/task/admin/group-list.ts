// Lists and counts the tasks of one group. It reads the group's index, so its cost does not depend on the other groups.

import { readPages } from '../../common/pages.js';
import { createBatchedReader } from './batched-reader.js';
import { BlockerFinder } from './blockers.js';
import { groupPageSize, locateMembers, type GroupMember, type GroupReader } from '../stored/group-index.js';
import type { TaskKeys } from '../stored/layout.js';
import type { TaskRecord } from '../stored/records.js';
import type { TaskStore } from '../stored/state-change.js';
import { readStatus } from './status.js';
import type { StuckCounts } from './stuck-and-blocked.js';
import type { TaskCounts, TaskState, TaskStatus } from '../types.js';

export interface ListedTask {
  /** Its key in the index that was scanned. */
  readonly key: string;
  readonly status: TaskStatus;
}

export interface IndexScan {
  readonly keysMax: number;
  readonly afterKey?: string | undefined;
  /** Set when an index has more than `keysMax` keys. */
  truncatedAfterKey?: string | undefined;
}

export function createGroupReader(kv: TaskStore, layout: TaskKeys): GroupReader {
  return { kv, layout, batched: createBatchedReader(kv) };
}

/** Yields the group's tasks that are in one of `states`, in the order of their ids. */
export async function* scanGroup(
  reader: GroupReader,
  group: string,
  states: readonly TaskState[],
  scan: IndexScan,
): AsyncGenerator<ListedTask> {
  const { batched, layout } = reader;
  const mayMatch = ({ outcome }: TaskRecord): boolean => outcome === undefined || states.includes(outcome);
  for await (const members of readMembers(reader, group, scan, mayMatch)) {
    const blockers = new BlockerFinder(batched);
    const describe = async (member: GroupMember): Promise<ListedTask> => ({
      key: layout.groupIndexPrefix(group) + member.id,
      status: await readStatus(batched, layout, member.id, member, blockers),
    });
    const matching = members.filter(({ record, location }) =>
      states.includes(location?.isStuck === true ? 'stuck' : (location?.state ?? record.header.outcome ?? 'ready')),
    );
    yield* await Promise.all(matching.map(describe));
  }
}

/** Counts at most `keysMax` tasks. If the group has more, `stuck.isTruncated` is true. */
export async function countGroup(
  reader: GroupReader,
  group: string,
  keysMax: number,
): Promise<{ counts: TaskCounts; stuck: StuckCounts }> {
  const workers = (await reader.kv.range({ prefix: reader.layout.workers, keysOnly: true }).all()).length;
  const counts = { ready: 0, delayed: 0, waiting: 0, running: 0, dead: 0, ended: 0, workers, stuck: 0 };
  const stuck = { ready: 0, delayed: 0, running: 0 };
  const scan: IndexScan = { keysMax };
  for await (const members of readMembers(reader, group, scan)) {
    for (const { location } of members) {
      counts[location?.state ?? 'ended']++;
      if (location?.isStuck !== true || location.state === 'waiting' || location.state === 'dead') continue;
      stuck[location.state]++;
      counts.stuck++;
    }
  }
  return { counts, stuck: { ...stuck, isTruncated: scan.truncatedAfterKey !== undefined } };
}

async function* readMembers(
  reader: GroupReader,
  group: string,
  scan: IndexScan,
  isWanted?: (record: TaskRecord) => boolean,
): AsyncGenerator<GroupMember[]> {
  const range = { prefix: reader.layout.groupIndexPrefix(group), after: scan.afterKey, limit: groupPageSize };
  let [scannedCount, lastKey] = [0, scan.afterKey];
  for await (const page of readPages(reader.kv, range)) {
    if (scannedCount >= scan.keysMax) {
      scan.truncatedAfterKey = lastKey;
      return;
    }
    [scannedCount, lastKey] = [scannedCount + page.length, page.at(-1)?.keyText];
    yield await locateMembers(reader, page, isWanted);
  }
}
