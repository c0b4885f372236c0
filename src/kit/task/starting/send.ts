// Sends a message to a task, alone or in a caller's transaction. One commit stores the message and, if the task
// waits for it, makes the task ready.
//
// No wake-up is lost, because a send and a suspension each write a key that the other compares: the suspension
// rewrites the record, and the send raises the mailbox's counter.

import { KvorumError } from '../../../base/errors.js';
import type { Entry, Kvorum, Step, TransactionScope } from '../../../client/index.js';
import { sharedWeakMap } from '../../../client/internal.js';
import { checkName, checkOptions } from '../../common/arguments.js';
import { ClusterClock } from '../../common/cluster-clock.js';
import { retryUntilResponse } from '../../common/commit.js';
import { newId } from '../../common/ids.js';
import { schemalessSerializer } from '../../common/values.js';
import { timedKey, type TaskKeys } from '../stored/layout.js';
import { Mailbox, parseCounter, type MessageNote } from '../stored/mailbox.js';
import { buildReturnToReady } from '../stored/moves.js';
import { parseTaskRecord, parseQueueEntry, type TaskRecord } from '../stored/records.js';
import type { SendOptions } from '../types.js';

const unreadMessagesMax = 1_000;
/** Message ids are kept until the task ends, and its last commit must be able to delete them all. */
const lifetimeMessagesMax = 3_000;
const conflictRetriesMax = 100;
/** The time of a message comes from a measurement of the leader's clock that is at most this old. */
const clockAgeMsMax = 1_000;

export interface Message {
  readonly taskId: string;
  readonly name: string;
  readonly data: Uint8Array;
  readonly id: string | undefined;
}

type KeysReader = (keys: string[]) => Promise<(Entry | undefined)[]>;

/** What a send has read. */
interface RecipientState {
  readonly mailbox: Mailbox;
  readonly recordEntry: Entry;
  readonly sentCountEntry: Entry | undefined;
  /** How many more messages fit. */
  readonly freeMessageSlots: number;
  /** The task's key in at/, if it waits for this message. */
  readonly suspendedEntry: Entry | undefined;
}

/** The last send of each transaction. The next one must read what it has written. */
const lastSendInScope = sharedWeakMap<TransactionScope, Promise<unknown>>('lastSendInScope');

/** Validates the arguments of `send`. */
export function prepareMessage(taskId: string, name: string, data: unknown, options: SendOptions = {}): Message {
  const { id } = checkOptions(options, 'send', ['id']);
  return {
    taskId: checkName(taskId, 'id'),
    name: checkName(name, 'the name of a message'),
    // `receive` returns `undefined` for a timeout.
    data: schemalessSerializer.encode('send', name, data ?? null),
    id: id === undefined ? undefined : checkName(id, 'the id of a message'),
  };
}

/** Returns false if a message with this id was stored before. */
export async function send(
  kv: Pick<Kvorum, 'txn' | 'getMany' | 'clock' | 'access'>,
  layout: TaskKeys,
  given: Message,
): Promise<boolean> {
  // The id makes it safe to repeat the commit.
  const message = { ...given, id: given.id ?? newId(kv) };
  let isUncertain = false;
  let sentMs: number | undefined;
  for (let races = 0; races < conflictRetriesMax; races++) {
    const read = readRecipientState((keys) => kv.getMany(keys), layout, message, isUncertain);
    const [delivery, timeMs]: [RecipientState | undefined, number] = await Promise.all([
      read,
      sentMs ?? readLeaderMs(kv),
    ]);
    sentMs = timeMs;
    if (delivery === undefined) return isUncertain;
    const { mailbox, recordEntry, sentCountEntry, freeMessageSlots, suspendedEntry } = delivery;
    const compare = [
      { key: recordEntry.keyText, modRevision: recordEntry.modRevision },
      { key: mailbox.messageIdKey(message.id), exists: false },
      // Each send adds one version, so concurrent senders conflict only when the mailbox is about to be full.
      { key: mailbox.sentCountKey, version: { '<': (sentCountEntry?.version ?? 0) + freeMessageSlots } },
    ];
    const note: MessageNote = { sentMs, id: message.id, isIdGenerated: given.id === undefined || undefined };
    const success: Step[] = [
      { putStamped: mailbox.messagesPrefix(message.name), value: message.data },
      { putStamped: mailbox.notesPrefix(message.name), value: JSON.stringify(note) },
      { put: mailbox.messageIdKey(message.id), value: '' },
      { increment: mailbox.sentCountKey },
      ...(suspendedEntry === undefined ? [] : [buildWakeStep(layout, suspendedEntry, kv.clock)]),
    ];
    const { response, wasRetried } = await retryUntilResponse(kv, () => kv.txn({ compare, success }));
    if (response.succeeded) return true;
    isUncertain ||= wasRetried;
  }
  const text = `task ${layout.prefix}${message.taskId} changed state ${conflictRetriesMax} times during the call; retry the call`;
  throw new KvorumError('CONFLICT', text, {
    details: { reason: 'contention' },
    outcome: isUncertain ? 'unknown' : 'none',
  });
}

/** Like `send`. The transaction compares every key that it reads. */
export function sendInScope(
  kv: Pick<Kvorum, 'clock' | 'access'>,
  tx: TransactionScope,
  layout: TaskKeys,
  message: Message,
): Promise<boolean> {
  const write = async (): Promise<boolean> => {
    const read: KeysReader = (keys) => Promise.all(keys.map((key) => tx.get(key)));
    const [delivery, sentMs] = await Promise.all([readRecipientState(read, layout, message, false), readLeaderMs(kv)]);
    if (delivery === undefined) return false;
    const { mailbox, sentCountEntry, suspendedEntry } = delivery;
    tx.putStamped(mailbox.messagesPrefix(message.name), message.data);
    tx.putStamped(mailbox.notesPrefix(message.name), JSON.stringify({ sentMs, id: message.id } satisfies MessageNote));
    if (message.id !== undefined) tx.put(mailbox.messageIdKey(message.id), '');
    tx.put(mailbox.sentCountKey, `${parseCounter(sentCountEntry) + 1}`);
    if (suspendedEntry === undefined) return true;
    const [ready, locator] = buildReturnToReady(layout, parseQueueEntry(suspendedEntry), kv.clock);
    tx.delete(suspendedEntry.keyText);
    tx.putStamped(ready.putStamped, ready.value);
    tx.put(locator.put, locator.value);
    return true;
  };
  const written = lastSendInScope.get(tx)?.then(write) ?? write();
  lastSendInScope.set(
    tx,
    written.catch(() => undefined),
  );
  return written;
}

async function readLeaderMs(kv: Pick<Kvorum, 'clock' | 'access'>): Promise<number> {
  const clock = ClusterClock.forClient(kv);
  await clock.sync(clockAgeMsMax);
  return clock.leaderMs();
}

/** A timer or another message may have made the task ready meanwhile. */
function buildWakeStep(layout: TaskKeys, suspended: Entry, clock: Kvorum['clock']): Step {
  const { keyText: key, modRevision } = suspended;
  const success = [{ delete: key }, ...buildReturnToReady(layout, parseQueueEntry(suspended), clock)];
  return { transaction: { compare: [{ key, modRevision }], success } };
}

/** Returns `undefined` if the message's id is known. Throws if the task cannot take the message. */
async function readRecipientState(
  read: KeysReader,
  layout: TaskKeys,
  { taskId, name, id }: Message,
  isUncertain: boolean,
): Promise<RecipientState | undefined> {
  const [recordEntry] = await read([layout.recordPrefix + taskId]);
  if (recordEntry === undefined) throw sendRejectedError(layout, taskId, undefined, isUncertain);
  const { header } = parseTaskRecord(recordEntry);
  const mailbox = new Mailbox(layout, taskId, header.createdMs);
  const { waitingFor, dueMs = 0 } = header;
  const isAwaited = waitingFor?.kind === 'receive' && waitingFor.name === name;
  const [sentCountEntry, taken, known, suspendedEntry] = await read([
    mailbox.sentCountKey,
    mailbox.receivedCountKey,
    mailbox.messageIdKey(id ?? ''),
    ...(isAwaited ? [timedKey(layout.delayed, dueMs, taskId)] : []),
  ]);
  if (known !== undefined) return undefined;
  if ((header.outcome ?? header.decision) !== undefined) throw sendRejectedError(layout, taskId, header, isUncertain);
  const sentCount = parseCounter(sentCountEntry);
  const freeMessageSlots = Math.min(
    unreadMessagesMax - sentCount + parseCounter(taken),
    lifetimeMessagesMax - sentCount,
  );
  if (freeMessageSlots > 0) return { mailbox, recordEntry, sentCountEntry, freeMessageSlots, suspendedEntry };
  const cause =
    sentCount < lifetimeMessagesMax
      ? `${unreadMessagesMax} messages wait, which is the limit; send again once it has received some`
      : `it was sent ${lifetimeMessagesMax} messages, which is the limit for one task; split the work into several tasks`;
  throw new KvorumError('TOO_LARGE', `the mailbox of task ${layout.prefix}${taskId} is full: ${cause}`, {
    details: { id: taskId },
  });
}

/** `isUncertain`: an earlier attempt of this call may have been applied, and the task's end has deleted its id. */
function sendRejectedError(
  layout: TaskKeys,
  id: string,
  record: TaskRecord | undefined,
  isUncertain: boolean,
): KvorumError {
  const state = record === undefined ? 'unknown' : (record.outcome ?? 'ending');
  const cause = {
    unknown: 'it was never started, or was deleted after keepMs',
    ending: 'it is confirming or undoing its steps',
    dead: 'it is a dead letter; retry it first',
    succeeded: 'it has succeeded',
    cancelled: 'it was cancelled',
    discarded: 'it was discarded',
  }[state];
  return new KvorumError('CONFLICT', `task ${layout.prefix}${id} takes no messages: ${cause}`, {
    details: { id, state },
    outcome: isUncertain ? 'unknown' : 'none',
  });
}
