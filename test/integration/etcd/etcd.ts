// The etcd side of the comparison: one member, accessed through JSON over HTTP. An empty etcd is at revision
// 1, so every revision is one higher than kvorum's.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { Agent, request, type IncomingMessage } from 'node:http';
import { createInterface } from 'node:readline';
import type { CompareOptions, Step, Transaction, Wanted, WatchOptions } from '../../../src/client/index.js';
import { onCleanup, temporaryDirectory } from '../../e2e/processes.js';
import { freePorts } from '../../ports.js';
import { until } from '../../waiting.js';
import type {
  PlainResponse,
  Code,
  PlainEntry,
  PlainEvent,
  PlainOutcome,
  PlainResult,
  WatchOutput,
} from './responses.js';
import type { Operation, Span } from './operations.js';

interface KeyValue {
  readonly key: string;
  readonly value?: string;
  readonly create_revision: string;
  readonly mod_revision: string;
  readonly version: string;
  readonly lease?: string;
}

/** etcd omits zero and empty fields. */
interface Response {
  readonly header: { readonly revision?: string };
  readonly kvs?: readonly KeyValue[];
  readonly more?: boolean;
  readonly count?: string;
  readonly deleted?: string;
  readonly prev_kv?: KeyValue;
  readonly prev_kvs?: readonly KeyValue[];
  readonly succeeded?: boolean;
  readonly responses?: readonly OneResponse[];
}

interface OneResponse {
  readonly response_range?: Response;
  readonly response_put?: Response;
  readonly response_delete_range?: Response;
  readonly response_txn?: Response;
}

interface Event {
  readonly type?: 'DELETE';
  readonly kv: KeyValue;
  readonly prev_kv?: KeyValue;
}

/** One line of a watch stream. */
interface WatchResponse {
  readonly result: {
    readonly created?: boolean;
    readonly events?: readonly Event[];
    readonly compact_revision?: string;
  };
}

type Json = Readonly<Record<string, unknown>>;

const firstRevision = 1;

export interface EtcdWatch {
  /** All output up to revision `through`, which must change a watched key. */
  reported(through: number): Promise<WatchOutput[]>;
  close(): void;
}

export class Etcd {
  readonly port: number;
  private readonly agent = new Agent({ keepAlive: true });

  private constructor(port: number) {
    this.port = port;
  }

  /** Starts etcd, which is stopped when the test ends. `program` must be etcd 3.4 or newer. */
  static async start(program: string): Promise<Etcd> {
    const [port = 0, peerPort = 0] = await freePorts(2);
    const client = `http://127.0.0.1:${port}`;
    const peer = `http://127.0.0.1:${peerPort}`;
    const flags = {
      'data-dir': temporaryDirectory(),
      'listen-client-urls': client,
      'advertise-client-urls': client,
      'listen-peer-urls': peer,
      'initial-advertise-peer-urls': peer,
      'initial-cluster': `default=${peer}`,
      'log-level': 'fatal',
    };
    const child = spawn(
      program,
      Object.entries(flags).map(([name, value]) => `--${name}=${value}`),
      {
        stdio: 'ignore',
      },
    );
    onCleanup(async () => {
      child.kill('SIGKILL');
      if (child.exitCode === null && child.signalCode === null) await once(child, 'exit');
    });
    const etcd = new Etcd(port);
    onCleanup(() => etcd.agent.destroy());
    await until(() => etcd.request('range', { key: base64('a') }), 'etcd to answer');
    return etcd;
  }

  async respond(operation: Operation): Promise<PlainResponse> {
    switch (operation.kind) {
      case 'put': {
        const { key, value } = operation;
        const body = { key: base64(key), value: base64(value), prev_kv: true };
        return this.responseOf('put', body, ({ prev_kv }) => ({ entries: listOf(prev_kv) }));
      }
      case 'delete':
        return this.responseOf('deleterange', keysOf(operation.of), ({ deleted }) => ({
          deleted: Number(deleted ?? 0),
        }));
      case 'get': {
        const body = { key: base64(operation.key), revision: revisionTo(operation.revision) };
        return this.responseOf('range', body, ({ kvs = [] }) => ({ entries: kvs.map(plain) }));
      }
      case 'range': {
        const { span, revision, ...page } = operation;
        const body = { ...rangeRequest({ ...span, ...page }), revision: revisionTo(revision) };
        return this.responseOf('range', body, ({ kvs = [] }) => ({ entries: kvs.map(plain) }));
      }
      case 'count': {
        const body = {
          ...keysOf(operation.span),
          count_only: true,
          revision: revisionTo(operation.revision),
        };
        return this.responseOf('range', body, ({ count }) => ({ count: Number(count ?? 0) }));
      }
      case 'txn':
        return this.responseOf('txn', txnRequest(operation.transaction), outcomeOf);
      case 'compact': {
        const response = await this.responseOf('compaction', { revision: revisionTo(operation.revision) }, () => ({}));
        return 'refused' in response ? response : { revision: 0 };
      }
    }
  }

  /** Resolves once the watch is open, so that it receives all later writes. */
  async watch(options: WatchOptions): Promise<EtcdWatch> {
    const { startRevision = 0, previous = false, filter } = options;
    const wanted = {
      ...watchedKeys(options),
      start_revision: revisionTo(startRevision),
      prev_kv: previous,
      filters: filter === undefined ? [] : [filter === 'puts' ? 'NODELETE' : 'NOPUT'],
    };
    const message = await this.send('/v3/watch', { create_request: wanted });
    const lines = createInterface({ input: message })[Symbol.asyncIterator]();
    const next = async (): Promise<WatchResponse['result']> => {
      const { value, done } = await lines.next();
      if (done === true) throw new Error('etcd ended a watch');
      return (JSON.parse(value) as WatchResponse).result;
    };
    if ((await next()).created !== true) throw new Error(`etcd opens no watch of ${JSON.stringify(wanted)}`);
    const reported = async (through: number): Promise<WatchOutput[]> => {
      const events: PlainEvent[] = [];
      while ((events.at(-1)?.[0] ?? 0) < through) {
        const response = await next();
        if (response.compact_revision !== undefined) return [...events, { refused: 'COMPACTED' }];
        events.push(...(response.events ?? []).map(plainEvent));
      }
      return events;
    };
    return { reported, close: () => message.destroy() };
  }

  /** The entries that a watch covers, at a revision. */
  async watchedEntries(options: WatchOptions, revision: number): Promise<readonly PlainEntry[]> {
    const { kvs = [] } = (await this.request('range', {
      ...watchedKeys(options),
      revision: revisionTo(revision),
    })) as Response;
    return kvs.map(plain);
  }

  /**
   * Whether etcd rejects a transaction for writing a key twice. Applies nothing. Across nested transactions,
   * etcd detects a put after a delete but not a delete after a put, so both orders are tried.
   */
  async refuses({ success = [], failure = [] }: Transaction): Promise<boolean> {
    const never = { key: 'a', version: { '<': 0 } };
    const both = [{ transaction: { success, failure } }];
    for (const steps of [both, reversed(both)]) {
      const response = await this.request('txn', txnRequest({ compare: [never], success: steps }));
      if ('refused' in response) return response.refused === 'WRITTEN_TWICE';
    }
    return false;
  }

  private async responseOf(
    call: string,
    body: Json,
    read: (response: Response) => PlainResult | PlainOutcome | { readonly count: number },
  ): Promise<PlainResponse> {
    const response = await this.request(call, body);
    if ('refused' in response) return response;
    return { revision: revisionFrom(response.header.revision), ...read(response) };
  }

  private async request(call: string, body: Json): Promise<Response | { readonly refused: Code }> {
    const path = `/v3/kv/${call}`;
    const chunks: Buffer[] = [];
    for await (const chunk of await this.send(path, body)) chunks.push(chunk as Buffer);
    const response = JSON.parse(Buffer.concat(chunks).toString()) as Response & { readonly message?: string };
    if (response.message === undefined) return response;
    if (response.message.includes('has been compacted')) return { refused: 'COMPACTED' };
    if (response.message.includes('future revision')) return { refused: 'FUTURE_REVISION' };
    if (response.message.includes('duplicate key')) return { refused: 'WRITTEN_TWICE' };
    throw new Error(`etcd refuses ${path} ${JSON.stringify(body)}: ${response.message}`);
  }

  private async send(path: string, body: Json): Promise<IncomingMessage> {
    const { port, agent } = this;
    const sent = request({ host: '127.0.0.1', port, path, method: 'POST', agent });
    sent.end(JSON.stringify(body));
    const [message] = (await once(sent, 'response')) as [IncomingMessage];
    return message;
  }
}

function reversed(steps: readonly Step[]): Step[] {
  return steps.toReversed().map((step) => {
    if (!('transaction' in step)) return step;
    const { success = [], failure = [] } = step.transaction;
    return { transaction: { success: reversed(success), failure: reversed(failure) } };
  });
}

function txnRequest({ compare = [], success = [], failure = [] }: Transaction): Json {
  return {
    compare: compare.map(compareRequest),
    success: success.map(stepRequest),
    failure: failure.map(stepRequest),
  };
}

const targets = {
  value: ['VALUE', 'value'],
  version: ['VERSION', 'version'],
  createRevision: ['CREATE', 'create_revision'],
  modRevision: ['MOD', 'mod_revision'],
  leaseId: ['LEASE', 'lease'],
} as const;
const results = { '=': 'EQUAL', '!=': 'NOT_EQUAL', '<': 'LESS', '>': 'GREATER' } as const;

function compareRequest(compare: CompareOptions): Json {
  const of = compare.key === undefined ? keysOf(compare as Span) : keysOf(String(compare.key));
  for (const [name, [target, field]] of Object.entries(targets)) {
    const wanted = compare[name as keyof typeof targets] as Wanted<string | number> | undefined;
    if (wanted === undefined) continue;
    const [[relation, than] = ['=', 0]] = Object.entries(wanted as Readonly<Record<string, string | number>>);
    const isRevision = name.endsWith('Revision');
    const value = typeof than === 'string' ? base64(than) : isRevision ? revisionTo(than) : String(than);
    return { ...of, target, result: results[relation as keyof typeof results], [field]: value };
  }
  throw new Error(`no such compare: ${JSON.stringify(compare)}`);
}

function stepRequest(step: Step): Json {
  if ('put' in step) {
    const { put, value, previous } = step;
    return { request_put: { key: base64(put), value: base64(value), prev_kv: previous } };
  }
  if ('delete' in step) {
    return { request_delete_range: { ...keysOf(step.delete as string | Span), prev_kv: step.previous } };
  }
  if ('get' in step) return { request_range: keysOf(String(step.get)) };
  if ('range' in step) return { request_range: rangeRequest(step.range) };
  if ('transaction' in step) return { request_txn: txnRequest(step.transaction) };
  throw new Error(`etcd has no step like ${JSON.stringify(step)}`);
}

function rangeRequest(range: Extract<Step, { range: unknown }>['range']): Json {
  const { limit = 0, reverse = false, keysOnly = false } = range;
  const order = reverse ? { sort_order: 'DESCEND', sort_target: 'KEY' } : {};
  return { ...keysOf(range as Span), limit: String(limit), keys_only: keysOnly, ...order };
}

/**
 * A missing `end` becomes a byte above all keys. With etcd's own marker, `\0`, a transaction may delete the
 * range and put a key in it, which etcd rejects if the end is explicit.
 */
function keysOf(of: string | Span): Json {
  if (typeof of === 'string') return { key: base64(of) };
  const end = of.end === undefined ? Buffer.of(0xff).toString('base64') : base64(of.end);
  return { key: base64(of.start), range_end: end };
}

/** Prefixes are ASCII here, so incrementing the last character gives the range end. */
function watchedKeys({ key, prefix, start, end }: WatchOptions): Json {
  if (key !== undefined) return keysOf(String(key));
  if (prefix === undefined) return keysOf({ start, end } as Span);
  const text = String(prefix);
  const next = String.fromCharCode(text.charCodeAt(text.length - 1) + 1);
  return keysOf({ start: text, end: text.slice(0, -1) + next });
}

function plainEvent({ type, kv, prev_kv }: Event): PlainEvent {
  const entry = plain(kv);
  return [entry[3], entry[0], type === 'DELETE' ? undefined : entry, prev_kv && plain(prev_kv)];
}

function outcomeOf({ succeeded = false, responses = [] }: Response): PlainOutcome {
  return { succeeded, results: responses.map(resultOf) };
}

function resultOf(response: OneResponse): PlainResult {
  const { response_put: put, response_range: range, response_delete_range: deletion } = response;
  if (put !== undefined) return { entries: listOf(put.prev_kv) };
  if (deletion !== undefined) {
    return { deleted: Number(deletion.deleted ?? 0), entries: (deletion.prev_kvs ?? []).map(plain) };
  }
  if (range !== undefined) return { entries: (range.kvs ?? []).map(plain), more: range.more === true };
  return { transaction: outcomeOf(response.response_txn ?? { header: {} }) };
}

function listOf(entry: KeyValue | undefined): PlainEntry[] {
  return entry === undefined ? [] : [plain(entry)];
}

function plain(entry: KeyValue): PlainEntry {
  const hex = (text: string): string => Buffer.from(text, 'base64').toString('hex');
  const { key, value = '', create_revision: created, mod_revision: changed, version, lease = 0 } = entry;
  return [hex(key), hex(value), revisionFrom(created), revisionFrom(changed), Number(version), Number(lease)];
}

function revisionFrom(revision: string | undefined): number {
  return Number(revision ?? 0) - firstRevision;
}

/** On both sides, 0 means none or the latest. */
function revisionTo(revision: number): string {
  return String(revision === 0 ? 0 : revision + firstRevision);
}

function base64(text: unknown): string {
  return Buffer.from(String(text)).toString('base64');
}
