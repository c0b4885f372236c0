// Reads the messages in a mailbox: the next one for `ctx.receive`, and excerpts of the others for `inspect`.

import type { Entry, Kvorum, Step } from '../../../client/index.js';
import { parseRecord, tryParseRecord } from '../../common/json-record.js';
import { extractStamp } from '../../common/stamps.js';
import type { Mailbox, MessageNote } from './mailbox.js';
import { previewValue } from './preview.js';
import type { MessageReport, TaskMessages } from '../types.js';

const excerptCharactersMax = 1_000;
const excerptsMax = 100;

export interface StoredMessage {
  readonly entry: Entry;
  /** Senders of 0.3.0 write none. */
  readonly note: MessageNote | undefined;
}

/**
 * Returns the oldest message under `name` that was not sent after `deadlineMs`, and the `modRevision` that the
 * mailbox's counter had before the search.
 */
export async function readNextMessage(
  kv: Pick<Kvorum, 'txn' | 'get' | 'range'>,
  mailbox: Mailbox,
  name: string,
  deadlineMs: number,
): Promise<{ message: StoredMessage | undefined; sentRevision: number }> {
  const [messages, notes] = [mailbox.messagesPrefix(name), mailbox.notesPrefix(name)];
  const { results } = await kv.txn({
    success: [{ get: mailbox.sentCountKey }, ...[messages, notes].map((prefix) => ({ range: { prefix, limit: 1 } }))],
  });
  const sentRevision = results[0]?.entry?.modRevision ?? 0;
  const [first, firstNote] = [results[1]?.entries?.[0], results[2]?.entries?.[0]];
  if (first === undefined) return { message: undefined, sentRevision };
  const isInTime = (note: MessageNote | undefined): boolean => note === undefined || note.sentMs <= deadlineMs;
  const noteKey = mailbox.noteKeyOf(first.keyText);
  // A worker of 0.3.0 leaves the notes of the messages that it receives.
  const note = parseNote(firstNote === undefined || firstNote.keyText === noteKey ? firstNote : await kv.get(noteKey));
  if (isInTime(note)) return { message: { entry: first, note }, sentRevision };
  // A message that is in time can follow a late one, if its commit was slow or it has no time.
  const keys = await kv.range({ prefix: messages, keysOnly: true }).all();
  const notesByKey = new Map(
    (await kv.range({ prefix: notes }).all()).map((entry) => [entry.keyText, parseNote(entry)]),
  );
  const noteOf = ({ keyText }: Entry): MessageNote | undefined => notesByKey.get(mailbox.noteKeyOf(keyText));
  const found = keys.find((key) => isInTime(noteOf(key)));
  const entry = found && (await kv.get(found.keyText));
  return { message: entry && { entry, note: noteOf(entry) }, sentRevision };
}

export function buildRemoveMessageSteps(mailbox: Mailbox, { entry }: StoredMessage): Step[] {
  return [
    { delete: entry.keyText },
    { delete: mailbox.noteKeyOf(entry.keyText) },
    { increment: mailbox.receivedCountKey },
  ];
}

/** Replaces a message by an excerpt, and forgets its id so that the sender can use it again. */
export async function planRejection(
  kv: Pick<Kvorum, 'range'>,
  mailbox: Mailbox,
  message: StoredMessage,
  issue: string,
): Promise<Step[]> {
  const { entry, note } = message;
  const id = note === undefined ? await findIdByRevision(kv, mailbox, entry) : note.id;
  const report = {
    ...describeMessage(mailbox, message),
    state: 'rejected',
    issue: issue.slice(0, excerptCharactersMax),
  };
  return [
    ...buildRemoveMessageSteps(mailbox, message),
    // The sender may still be repeating its commit under a generated id.
    ...(id === undefined || note?.isIdGenerated === true ? [] : [{ delete: mailbox.messageIdKey(id) }]),
    { put: mailbox.rejectedPrefix + extractStamp(entry.keyText), value: JSON.stringify(report) },
  ];
}

/** Returns `undefined` if every message was received. */
export async function describeMessages(
  kv: Pick<Kvorum, 'get' | 'range'>,
  mailbox: Mailbox,
  revision: number,
): Promise<TaskMessages | undefined> {
  const readKeys = (prefix: string): Promise<Entry[]> => kv.range({ prefix, keysOnly: true, revision }).all();
  const [unreceived, rejected] = await Promise.all([
    readKeys(mailbox.allMessagesPrefix),
    readKeys(mailbox.rejectedPrefix),
  ]);
  if (unreceived.length + rejected.length === 0) return undefined;
  const notes = await Promise.all(
    unreceived.slice(0, excerptsMax).map(({ keyText }) => kv.get(mailbox.noteKeyOf(keyText), { revision })),
  );
  const excerpts: MessageReport[] = [];
  for await (const entry of kv.range({ prefix: mailbox.allMessagesPrefix, limit: excerptsMax, revision })) {
    excerpts.push(describeMessage(mailbox, { entry, note: parseNote(notes[excerpts.length]) }));
  }
  for await (const entry of kv.range({ prefix: mailbox.rejectedPrefix, limit: excerptsMax, revision })) {
    excerpts.push(parseRecord(entry, 'a rejected message', { name: 'string', data: 'object' }));
  }
  return { unreceived: unreceived.length, rejected: rejected.length, excerpts };
}

function describeMessage(mailbox: Mailbox, { entry, note }: StoredMessage): MessageReport {
  return {
    name: mailbox.nameOf(entry.keyText),
    state: 'unreceived',
    ...(note?.id !== undefined && note.isIdGenerated !== true && { id: note.id }),
    ...(note && { sentMs: note.sentMs }),
    data: previewValue(entry.value, excerptCharactersMax),
  };
}

function parseNote(entry: Entry | undefined): MessageNote | undefined {
  return entry && tryParseRecord(entry.value, { sentMs: 'number' });
}

/** The id of a message without a note is the one that the same commit wrote, if that commit sent only this message. */
async function findIdByRevision(
  kv: Pick<Kvorum, 'range'>,
  mailbox: Mailbox,
  message: Entry,
): Promise<string | undefined> {
  const readSameCommit = async (prefix: string): Promise<Entry[]> =>
    (await kv.range({ prefix, keysOnly: true }).all()).filter(({ modRevision }) => modRevision === message.modRevision);
  const [ids, messages] = await Promise.all([mailbox.messageIdsPrefix, mailbox.allMessagesPrefix].map(readSameCommit));
  return ids?.length === 1 && messages?.length === 1
    ? ids[0]?.keyText.slice(mailbox.messageIdsPrefix.length)
    : undefined;
}
