// The mailbox of a task, which holds the messages that were sent to it and the outcomes of its children. This file
// has no Node imports. Its keys, below m/<id>\0<creation time>/:
//
//   sent, taken          how many messages were stored and removed
//   q/<name>\0<stamp>    a message
//   n/<name>\0<stamp>    its note: when it was sent, and its id. Its stamp directly follows that of the message
//   r/<stamp>            an excerpt of a message that a schema rejected
//   i/<message id>       the id of a message that was stored and not rejected
//   c/open               how many children of the current step have no outcome
//   c/wake               the parent's key in at/, and its queue entry
//   c/o/<child id>       the outcome of a child

import type { Entry, Kvorum, Step } from '../../../client/index.js';
import { readPages } from '../../common/pages.js';
import { extractStamp, stampLength } from '../../common/stamps.js';
import { prefixRangeEnd, type TaskKeys } from './layout.js';
import { parseTaskRecord } from './records.js';

/** Kept beside a message, whose own value is only its data. */
export interface MessageNote {
  /** By the leader's clock. */
  readonly sentMs: number;
  readonly id?: string | undefined;
  /** The sender gave no id, so `id` only makes the commit safe to repeat. */
  readonly isIdGenerated?: boolean | undefined;
}

export class Mailbox {
  readonly prefix: string;
  readonly allMessagesPrefix: string;
  readonly rejectedPrefix: string;
  readonly messageIdsPrefix: string;
  readonly sentCountKey: string;
  readonly receivedCountKey: string;
  readonly childrenPrefix: string;
  readonly openChildrenKey: string;
  readonly parentWakeKey: string;
  readonly outcomesPrefix: string;

  /** The creation time separates tasks that have had the same id. */
  constructor(layout: TaskKeys, id: string, createdMs: number) {
    this.prefix = `${layout.mailboxesPrefix}${id}\0${createdMs}/`;
    this.allMessagesPrefix = `${this.prefix}q/`;
    this.rejectedPrefix = `${this.prefix}r/`;
    this.messageIdsPrefix = `${this.prefix}i/`;
    this.sentCountKey = `${this.prefix}sent`;
    this.receivedCountKey = `${this.prefix}taken`;
    this.childrenPrefix = `${this.prefix}c/`;
    this.openChildrenKey = `${this.childrenPrefix}open`;
    this.parentWakeKey = `${this.childrenPrefix}wake`;
    this.outcomesPrefix = `${this.childrenPrefix}o/`;
  }

  messagesPrefix(name: string): string {
    return `${this.allMessagesPrefix}${name}\0`;
  }

  notesPrefix(name: string): string {
    return `${this.prefix}n/${name}\0`;
  }

  nameOf(messageKey: string): string {
    return messageKey.slice(this.allMessagesPrefix.length, -stampLength - 1);
  }

  /** A stamp ends in the position of the write within its commit, and a note is written right after its message. */
  noteKeyOf(messageKey: string): string {
    const stamp = (BigInt(`0x${extractStamp(messageKey)}`) + 1n).toString(16).padStart(stampLength, '0');
    return this.notesPrefix(this.nameOf(messageKey)) + stamp;
  }

  messageIdKey(id: string): string {
    return this.messageIdsPrefix + id;
  }

  outcomeKey(childId: string): string {
    return this.outcomesPrefix + childId;
  }

  /** Clears the mailbox of a task that ends. Unreceived and rejected messages stay for `inspect`. */
  buildClearStep(): Step {
    const compare = [this.allMessagesPrefix, this.rejectedPrefix].map((prefix) => ({ prefix, exists: false }));
    const failure = [{ delete: { prefix: this.messageIdsPrefix } }, { delete: { prefix: this.childrenPrefix } }];
    return { transaction: { compare, success: [{ delete: { prefix: this.prefix } }], failure } };
  }
}

export function parseCounter(entry: Entry | undefined): number {
  return Number(entry?.text() ?? 0);
}

async function hasMessagesToShow(kv: Kvorum, { allMessagesPrefix, rejectedPrefix }: Mailbox): Promise<boolean> {
  const compare = [allMessagesPrefix, rejectedPrefix].map((prefix) => ({ prefix, exists: false }));
  return !(await kv.txn({ compare })).succeeded;
}

/** Deletes the mailboxes of tasks that are gone, and those of ended tasks that have no message left to show. */
export async function sweepMailboxes(kv: Kvorum, layout: TaskKeys, signal: AbortSignal): Promise<void> {
  const range = {
    start: layout.mailboxesPrefix,
    end: prefixRangeEnd(layout.mailboxesPrefix),
    keysOnly: true,
    limit: 64,
    signal,
  };
  const sweep = async (owner: string): Promise<void> => {
    const [id = '', createdMs] = owner.split('\0');
    const key = layout.recordPrefix + id;
    const entry = await kv.get(key);
    const record = entry && parseTaskRecord(entry).header;
    const mailbox = new Mailbox(layout, id, Number(createdMs));
    const isKept = record?.createdMs === Number(createdMs);
    if (isKept && ((record.outcome ?? 'dead') === 'dead' || (await hasMessagesToShow(kv, mailbox)))) return;
    await kv.txn({
      compare: [{ key, modRevision: entry?.modRevision ?? 0 }],
      success: [{ delete: { prefix: mailbox.prefix } }],
    });
  };
  for await (const page of readPages(kv, range)) {
    const owners = page.flatMap(
      ({ keyText }) => /^[^\0]+\0\d+/.exec(keyText.slice(layout.mailboxesPrefix.length)) ?? [],
    );
    await Promise.all([...new Set(owners)].map(sweep));
  }
}
