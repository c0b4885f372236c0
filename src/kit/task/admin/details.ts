// Reads what is needed to diagnose a task, without its schemas and within size limits.

import { checkInteger, checkOptions } from '../../common/arguments.js';
import { tryParseRecord } from '../../common/json-record.js';
import { unwrapEnvelope, valueOffset } from '../stored/envelope.js';
import { decodeUndoCause } from '../stored/errors.js';
import { readCurrentHistory } from '../stored/history.js';
import { Journal, stepId, type StepState } from '../stored/journal.js';
import type { TaskKeys } from '../stored/layout.js';
import { locateTask, type LocatedTask, type TaskReader } from '../stored/locate.js';
import { Mailbox } from '../stored/mailbox.js';
import { describeMessages } from '../stored/messages.js';
import { previewValue } from '../stored/preview.js';
import { parseHistoryEntry, parseJournalEntry, type StepTimes, type TaskFailure } from '../stored/records.js';
import { readStatus } from './status.js';
import type { InspectOptions, StepReport, TaskDetails, ValuePreview } from '../types.js';

export { previewValue };

const stepCharactersMax = 1_000;

export async function inspectTask(
  kv: TaskReader,
  layout: TaskKeys,
  id: string,
  options: InspectOptions,
): Promise<TaskDetails | undefined> {
  const { charactersMax = 16_384 } = checkOptions(options, 'inspect', ['charactersMax']);
  checkInteger(charactersMax, 'charactersMax', 0, 4 * 1_024 * 1_024);
  const found = await locateTask(kv, layout, id);
  if (found === undefined) return undefined;
  const { header, payload } = found.record;
  const { step: _, ...error } = header.error ?? { name: '', message: '' };
  const messages = await describeMessages(kv, new Mailbox(layout, id, header.createdMs), found.revision);
  const status = {
    ...(await readStatus(kv, layout, id, found)),
    ...(header.error && { error }),
    ...(messages && { messages }),
    ...(header.undoCause && { undoCause: header.undoCause }),
  };
  if (found.location === undefined) {
    return { ...status, ...(payload.length > 0 && { result: previewValue(payload, charactersMax) }), steps: [] };
  }
  const { input } = unwrapEnvelope(found.record);
  const start = valueOffset(found.record);
  const event = tryParseRecord<{ type: string }>(input.subarray(0, start), { type: 'string' });
  // The journal has the cause even if a worker of 0.3.0 began the undo.
  const { journal, undoCause } = await readJournal(kv, layout, id, found);
  return {
    ...status,
    ...(undoCause && { undoCause }),
    input: previewValue(input.subarray(start), charactersMax),
    ...(event && { eventType: event.type }),
    steps: journal.allSteps().map((step, index) => describeStep(layout.prefix + id, step, index)),
  };
}

/**
 * Reads the steps of a task, and the failure that began their undo. It holds only a preview of each result, because
 * the results of one saga can add up to 500 MiB.
 */
export async function readJournal(
  kv: TaskReader,
  layout: TaskKeys,
  id: string,
  { record, revision }: LocatedTask,
): Promise<{ journal: Journal<ValuePreview | undefined>; undoCause: TaskFailure | undefined }> {
  const journal = new Journal<ValuePreview | undefined>(record.header);
  const shorten = (bytes: Uint8Array): ValuePreview | undefined =>
    bytes.length === 0 ? undefined : previewValue(bytes, stepCharactersMax);
  const history = readCurrentHistory(layout, id, record.header, unwrapEnvelope(record).envelope);
  for await (const entry of history === undefined ? [] : kv.range({ prefix: history, revision })) {
    const { header, payload } = parseHistoryEntry(entry);
    journal.addHistoryEntry(header, shorten(payload));
  }
  let undoCause: TaskFailure | undefined;
  for await (const entry of kv.range({ prefix: layout.journalPrefix(id), revision })) {
    const { header, payload } = parseJournalEntry(entry);
    if (header.kind === 'decision' && record.header.decision === 'undo') undoCause = decodeUndoCause(payload);
    journal.add(header, shorten(payload));
  }
  return { journal, undoCause };
}

function describeStep(taskId: string, step: StepState<ValuePreview | undefined>, index: number): StepReport {
  return {
    name: step.name,
    id: stepId(taskId, index, step),
    state: step.state,
    ...definedStepTimes(step),
    ...(step.state !== 'undone' && step.result && { result: step.result }),
  };
}

function definedStepTimes({ wait, startedMs = wait?.sinceMs, endedMs, settledMs }: StepTimes): StepTimes {
  return Object.fromEntries(
    Object.entries({ startedMs, endedMs, settledMs, wait }).filter(([, value]) => value !== undefined),
  );
}
