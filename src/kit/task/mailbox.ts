// The mailbox of a task, which holds the messages that were sent to it and the outcomes of its children. This file
// has no Node imports. Its keys, below m/<id>\0<creation time>/:
//
//   sent, taken          how many messages were stored and removed
//   q/<name>\0<stamp>    a message
//   i/<message id>       the id of a message that was stored
//   c/open               how many children of the current step have no outcome
//   c/wake               the parent's key in at/, and its ticket
//   c/o/<child id>       the outcome of a child

import type { Entry, Kvorum } from '../../client/index.js';
import { readPages } from '../common/pages.js';
import { prefixRangeEnd, type TaskKeys } from './layout.js';
import { parseTaskRecord } from './records.js';

export class Mailbox {
  readonly prefix: string;
  readonly sentCountKey: string;
  readonly receivedCountKey: string;
  readonly childrenPrefix: string;
  readonly openChildrenKey: string;
  readonly parentWakeKey: string;
  readonly outcomesPrefix: string;

  /** The creation time separates tasks that have had the same id. */
  constructor(layout: TaskKeys, id: string, createdMs: number) {
    this.prefix = `${layout.mailboxesPrefix}${id}\0${createdMs}/`;
    this.sentCountKey = `${this.prefix}sent`;
    this.receivedCountKey = `${this.prefix}taken`;
    this.childrenPrefix = `${this.prefix}c/`;
    this.openChildrenKey = `${this.childrenPrefix}open`;
    this.parentWakeKey = `${this.childrenPrefix}wake`;
    this.outcomesPrefix = `${this.childrenPrefix}o/`;
  }

  messagesPrefix(name: string): string {
    return `${this.prefix}q/${name}\0`;
  }

  messageIdKey(id: string): string {
    return `${this.prefix}i/${id}`;
  }

  outcomeKey(childId: string): string {
    return this.outcomesPrefix + childId;
  }
}

export function parseCounter(entry: Entry | undefined): number {
  return Number(entry?.text() ?? 0);
}

/**
 * Deletes the mailboxes of tasks that have ended or are gone. They are left by a task that was sent messages but
 * never waited, and by 0.2.0.
 */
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
    if (record?.createdMs === Number(createdMs) && (record.outcome ?? 'dead') === 'dead') return;
    await kv.txn({
      compare: [{ key, modRevision: entry?.modRevision ?? 0 }],
      success: [{ delete: { prefix: new Mailbox(layout, id, Number(createdMs)).prefix } }],
    });
  };
  for await (const page of readPages(kv, range)) {
    const owners = page.flatMap(
      ({ keyText }) => /^[^\0]+\0\d+/.exec(keyText.slice(layout.mailboxesPrefix.length)) ?? [],
    );
    await Promise.all([...new Set(owners)].map(sweep));
  }
}
