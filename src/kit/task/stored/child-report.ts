// Builds the steps with which a child's last commit stores its outcome in the parent's mailbox. The last child to
// end also makes the parent ready. This file has no Node imports.

import { KvorumError } from '../../../base/errors.js';
import type { Entry, Kvorum, Step } from '../../../client/index.js';
import { summarizeError } from '../../common/errors.js';
import { parseRecord } from '../../common/json-record.js';
import type { ParentLink } from './envelope.js';
import { TaskKeys } from './layout.js';
import { Mailbox } from './mailbox.js';
import { buildReturnToReady, type OrderingKeyRelease } from './moves.js';
import {
  encodeStoredRecord,
  type StoredOutcome,
  type StoredRecord,
  type TaskQueueEntry,
  type TaskRecord,
} from './records.js';

/** The value of c/wake. Each suspension rewrites it, so that a child need not read its parent's record. */
export interface ParentWakeRecord {
  /** Names the children that the parent waits for. */
  readonly idPrefix: string;
  readonly key: string;
  /** The encoded queue entry under that key. The field's name is part of the stored format. */
  readonly ticket: string;
}

/** The errors of 500 children must fit into the result of one step. */
const errorCharactersMax = 200;

export const noParentReport: OrderingKeyRelease = { compare: [], success: [], expectedState: '' };

export function parseWakeRecord(entry: Entry): ParentWakeRecord {
  return parseRecord(entry, 'the state of a waiting task', { idPrefix: 'string', key: 'string', ticket: 'string' });
}

export function buildOutcome(
  state: StoredOutcome['state'],
  { error, droppedResult }: Pick<TaskRecord, 'error' | 'droppedResult'> = {},
): StoredOutcome {
  const message = error?.message.slice(0, errorCharactersMax).replace(/\p{Surrogate}$/u, '') ?? '';
  const isResultDropped = state === 'succeeded' && droppedResult !== undefined;
  return { state, error: error && summarizeError({ ...error, message }), ...(isResultDropped && { isResultDropped }) };
}

/** Stores a child's outcome, unless it has one: a child that died may be retried and end again. */
export function buildStoreOutcomeStep(
  mailbox: Mailbox,
  childId: string,
  { header, payload }: StoredRecord<StoredOutcome>,
  ifStored: readonly Step[],
): Step {
  const key = mailbox.outcomeKey(childId);
  return {
    transaction: {
      compare: [{ key, exists: false }],
      success: [
        { put: key, value: encodeStoredRecord(header, payload) },
        { increment: mailbox.openChildrenKey, by: -1 },
        ...ifStored,
      ],
    },
  };
}

/** The compare fails if the parent has suspended again, or has stopped waiting, since the read. */
export async function planReportToParent(
  kv: Pick<Kvorum, 'get' | 'clock'>,
  parent: ParentLink,
  childId: string,
  outcome: StoredRecord<StoredOutcome>,
): Promise<OrderingKeyRelease> {
  const layout = new TaskKeys(parent.prefix);
  const mailbox = new Mailbox(layout, parent.id, parent.createdMs);
  const entry = await kv.get(mailbox.parentWakeKey).catch((error: unknown) => {
    // The child can still end, and the parent finds that out at its next check.
    if (KvorumError.is(error, 'DENIED')) return undefined;
    throw error;
  });
  if (entry === undefined) return noParentReport;
  const { idPrefix, key, ticket: queueEntryJson } = parseWakeRecord(entry);
  if (!childId.startsWith(idPrefix)) return noParentReport;
  const wake = {
    compare: [
      { key: mailbox.openChildrenKey, value: '1' },
      { key, value: queueEntryJson },
    ],
    success: [{ delete: key }, ...buildReturnToReady(layout, JSON.parse(queueEntryJson) as TaskQueueEntry, kv.clock)],
  };
  return {
    compare: [{ key: mailbox.parentWakeKey, modRevision: entry.modRevision }],
    success: [buildStoreOutcomeStep(mailbox, childId, outcome, [{ transaction: wake }])],
    expectedState: `${entry.modRevision}`,
  };
}
