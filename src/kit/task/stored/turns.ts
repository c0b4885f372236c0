// The turns with which the dispatcher allows workers to claim tasks from the backlogs of groups. A turn only names its
// tasks, which stay in their backlogs, so deleting it loses nothing. This file has no Node imports.

import type { Entry, Step } from '../../../client/index.js';
import { parseRecord } from '../../common/json-record.js';
import type { TaskKeys } from './layout.js';
import type { TaskQueueEntry } from './records.js';

export interface OfferedTask {
  /** Its key in its backlog. */
  readonly key: string;
  readonly queueEntry: TaskQueueEntry;
  /** The `modRevision` of its group's own limits, which the claim compares. */
  readonly limitsRevision: number;
}

export function encodeTurn(tasks: readonly OfferedTask[]): string {
  return JSON.stringify({ tasks });
}

/** Throws INVALID_VALUE. */
export function parseTurn(entry: Entry): readonly OfferedTask[] {
  return parseRecord<{ tasks: readonly OfferedTask[] }>(entry, 'a turn of a worker', { tasks: 'object' }).tasks;
}

/** Ends all turns, also those that are being written, and makes the dispatcher read its state again. */
export function buildRevokeTurnsSteps(layout: TaskKeys): Step[] {
  return [{ delete: layout.dispatcherKey }, { delete: { prefix: layout.turnsPrefix } }];
}
