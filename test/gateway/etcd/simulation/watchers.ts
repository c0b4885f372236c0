// Simulated etcd watchers, which resume on another node as real clients do, and record what they receive in the
// form that the watch checker takes.

import type { Message } from '../../../../src/gateway/etcd/proto/schema.js';
import type { ObservedRecord } from '../../../../src/sim/history/history.js';
import type { WatchObservation, WatchRecord } from '../../../../src/sim/history/watches.js';
import { text, type Received, type TestStream } from '../harness.js';
import { allKeys } from './callers.js';
import type { Connection, Server } from './connection.js';

export function recordOf(kv: Message<'KeyValue'>): ObservedRecord {
  const { key, mod_revision: modRevision, create_revision: createRevision, version } = kv;
  return { key, value: text(kv.value), modRevision, createRevision, version };
}

/**
 * `go` starts at a revision, as Kubernetes does, and resumes after its last event or progress notification.
 * `node` starts now, and like the npm package `etcd3` resumes after the header of any response.
 */
export type ClientKind = 'go' | 'node';

export class ResumingWatcher {
  readonly record: WatchRecord;
  /** The revision through which the client believes it has received everything. */
  through: number | undefined;
  streamCount = 0;
  private readonly kind: ClientKind;
  private readonly connection: Connection;
  private readonly observations: WatchObservation[] = [];
  private open: { readonly server: Server; readonly stream: TestStream<'Watch.Watch'> } | undefined;

  constructor(kind: ClientKind, connection: Connection) {
    this.kind = kind;
    this.connection = connection;
    this.through = kind === 'go' ? 0 : undefined;
    const position = kind === 'go' ? { revision: 0 } : undefined;
    const session = {
      openedAtUs: connection.cluster.now * 1_000,
      position,
      observations: this.observations,
      readBatchCount: Infinity,
    };
    this.record = { name: kind, prefix: allKeys.key, from: 'now', previous: true, sessions: [session] };
  }

  /** Reads what has arrived. A connection may break after any response, and a client may stop reading for a while. */
  step(): void {
    const { prng } = this.connection;
    if (this.open === undefined) return this.connect();
    const { server, stream } = this.open;
    for (const response of stream.responses.splice(0)) {
      this.receive(response);
      if (prng.chance(response.created ? 0.3 : 0.03)) return this.disconnect();
    }
    if (stream.status?.startsWith('14 ') === false) this.observations.push({ kind: 'ended', code: stream.status });
    if (stream.status !== undefined || !server.isAlive()) return this.disconnect();
    stream.setWritable(prng.chance(0.7));
    if (prng.chance(0.2)) stream.send({ progress_request: {} });
  }

  disconnect(): void {
    this.open?.stream.cancel();
    this.open = undefined;
  }

  private connect(): void {
    this.connection.reconnect();
    const server = this.connection.server();
    if (server === undefined) return;
    const start_revision = this.through === undefined ? 0 : this.through + 1;
    const create_request = { ...allKeys, start_revision, prev_kv: true, progress_notify: true };
    this.open = { server, stream: server.node.open('Watch.Watch').send({ create_request }) };
    this.streamCount++;
  }

  private receive({ header, created, canceled, cancel_reason, events }: Received<'Watch.Watch'>): void {
    const { observations } = this;
    const reported = header?.revision ?? NaN;
    if (canceled) observations.push({ kind: 'ended', code: `canceled ${cancel_reason}` });
    if (this.through === undefined) observations.push({ kind: 'began', revision: reported });
    const seen = events.flatMap(({ type, kv, prev_kv }) =>
      kv === undefined
        ? []
        : {
            key: kv.key,
            revision: kv.mod_revision,
            entry: type === 'DELETE' ? undefined : recordOf(kv),
            previous: prev_kv && recordOf(prev_kv),
          },
    );
    for (const revision of new Set(seen.map((event) => event.revision))) {
      const ofRevision = seen.filter((event) => event.revision === revision);
      const batch = { kind: 'changes', revision, more: false, isFirst: true, reason: undefined } as const;
      observations.push({ kind: 'batch', batch: { ...batch, events: ofRevision }, compactedRevision: 0 });
    }
    observations.push({ kind: 'mark', revision: reported });
    if (this.kind === 'node') this.through = reported;
    else if (!created) this.through = seen.at(-1)?.revision ?? reported;
  }
}
