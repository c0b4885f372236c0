// Encodes a watch as server-sent events. An event's `id` is a revision up to which the caller has received
// every change. No `id` is therefore sent in the middle of a revision, or of a resync (a snapshot of all
// watched keys). A caller that resumes from an `id`, on any node, misses nothing.

import { assertNever, defined } from '../../base/assert.js';
import type { Clock } from '../../base/env.js';
import type { KvorumError } from '../../base/errors.js';
import type { Revision } from '../../kv/commands.js';
import type { WatchEvent } from '../backend.js';
import { problemOf } from './problem.js';
import { eventToJson, recordToJson } from './reply.js';
import { stalledError } from './watch-queue.js';

/** The interval of progress events. It is shorter than the idle timeouts of common proxies. */
const progressIntervalMs = 15_000;
/** How long an `EventSource` waits before it reconnects. */
const retryMs = 500;

type EventOf<Kind> = Extract<WatchEvent, { kind: Kind }>;

export class EventEncoder {
  private readonly clock: Clock;
  private readonly keysOnly: boolean;
  /** The last complete revision. `undefined` while a revision or a resync is incomplete. */
  private position: Revision | undefined;
  private resync: { readonly revision: Revision; readonly reason: string; isFirst: boolean } | undefined;
  private progressDueMs: number;
  private isFirst = true;

  constructor(clock: Clock, keysOnly: boolean) {
    this.clock = clock;
    this.keysOnly = keysOnly;
    this.progressDueMs = clock.nowMs() + progressIntervalMs;
  }

  /** The text to send, which may be empty. Throws if the node reports that it has stalled. */
  encode(event: WatchEvent): string {
    switch (event.kind) {
      case 'begun':
        return this.progress(event.revision);
      case 'mark':
        if (event.state === 'stalled') throw stalledError();
        if (this.position === undefined || this.clock.nowMs() < this.progressDueMs) return '';
        return this.progress(Math.max(this.position, event.revision));
      case 'changes':
        return this.changes(event);
      case 'resync':
        this.position = undefined;
        this.resync = { revision: event.revision, reason: event.reason, isFirst: true };
        return '';
      case 'entries':
        return this.entries(event);
      default:
        return assertNever(event);
    }
  }

  /** The last event of a stream. */
  error(error: KvorumError): string {
    return this.format('error', problemOf(error), undefined);
  }

  private progress(revision: Revision): string {
    this.position = revision;
    this.progressDueMs = this.clock.nowMs() + progressIntervalMs;
    return this.format('progress', { revision }, revision);
  }

  private changes({ revision, more, changes }: EventOf<'changes'>): string {
    const events = changes.map(({ key, value, createRevision, version, leaseId, previous }) => {
      const record = { key, value, createRevision, modRevision: revision, version, leaseId };
      const json = eventToJson(record, this.keysOnly);
      if (previous !== undefined) json['previous'] = recordToJson(previous, this.keysOnly);
      return json;
    });
    this.position = more ? undefined : revision;
    return this.format('changes', { revision, events, more }, this.position);
  }

  private entries({ records, more }: EventOf<'entries'>): string {
    const resync = defined(this.resync, 'the resync of a page of entries');
    const { revision, reason, isFirst } = resync;
    const events = records.map((record) => eventToJson(record, this.keysOnly));
    resync.isFirst = false;
    if (!more) this.position = revision;
    return this.format('resync', { revision, reason, isFirst, events, more }, this.position);
  }

  /** JSON has no raw line breaks, so no key or value can end the event. */
  private format(name: string, data: unknown, id: Revision | undefined): string {
    const retry = this.isFirst ? `retry: ${retryMs}\n` : '';
    this.isFirst = false;
    return `event: ${name}\n${id === undefined ? '' : `id: ${id}\n`}data: ${JSON.stringify(data)}\n${retry}\n`;
  }
}
