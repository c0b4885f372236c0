// A sequential caller of the HTTP API, which records its operations for the history checkers. It relies on
// the API's contract: status 504 or a broken connection means an unknown outcome, and any other error means
// that nothing was changed. It has no sockets or timers of its own, so it also runs against a simulated
// cluster.

import type { Prng } from '../../base/prng.js';
import type { HistoryOperation, HistoryOutcome } from '../../sim/history/file.js';

export interface HttpRequest {
  readonly method: 'GET' | 'PUT' | 'DELETE';
  /** The query of `/v1/kv`. */
  readonly query: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | undefined;
  /** When the node gives up. The transport should wait a little longer. */
  readonly timeoutMs: number;
}

export interface HttpResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
  readonly body: string;
}

/** `unsent`: no connection was made. `lost`: the request may have arrived, but no response did. */
export type HttpResult = HttpResponse | 'unsent' | 'lost';

export interface HttpCallerContext {
  readonly nodeCount: number;
  readonly timeoutChoicesMs: readonly number[];
  /**
   * The writes that may carry an `Idempotency-Key`. Half of these writes carry one, and are retried on other
   * nodes until their outcome is known. `puts`: only puts without a condition, which always create one
   * revision.
   */
  readonly idempotencyKeyScope: 'none' | 'puts' | 'all';
  /** `node` is below `nodeCount`. Never rejects. */
  send(node: number, request: HttpRequest): Promise<HttpResult>;
  pickKey(): string;
  nowNs(): number;
  /** Waits before a repeated request. Resolves with false if the caller should give up instead. */
  backOff(): Promise<boolean>;
  record(operation: HistoryOperation): void;
}

type WriteOperation = Pick<HistoryOperation, 'op' | 'k' | 'v' | 'exp'>;

const attemptsMax = 8;
/** The statuses of requests that failed because of a fault, and had no effect. */
const noEffectStatuses: readonly number[] = [408, 429, 500, 503, 507];

export class HttpCaller {
  private readonly name: string;
  private readonly prng: Prng;
  private readonly context: HttpCallerContext;
  private nodeIndex = 0;
  /** Whether the last request succeeded. Until one does, the caller only reads, so few outcomes are unknown. */
  private isNodeHealthy = false;
  private lastRead: { readonly key: string; readonly value: string; readonly etag: string } | undefined;
  private writeCount = 0;

  constructor(name: string, prng: Prng, context: HttpCallerContext) {
    this.name = name;
    this.prng = prng;
    this.context = context;
  }

  /** Performs one operation. Rejects only for a response that no fault explains. */
  async step(): Promise<void> {
    const { prng, lastRead } = this;
    if (prng.chance(0.1)) this.switchNode();
    const [k, roll, v] = [this.context.pickKey(), prng.fraction(), `${this.name}/${++this.writeCount}`];
    if (!this.isNodeHealthy) return this.get(k);
    if (lastRead !== undefined && prng.chance(0.5)) {
      this.lastRead = undefined;
      const write = { op: 'cas', k: lastRead.key, v: roll < 0.85 ? v : null, exp: lastRead.value } as const;
      return this.write(write, { 'if-match': lastRead.etag });
    }
    if (roll < 0.4) return this.get(k);
    if (roll < 0.85) return this.write({ op: 'put', k, v }, {});
    if (roll < 0.93) return this.write({ op: 'cas', k, v, exp: null }, { 'if-none-match': '*' });
    return this.write({ op: 'delete', k }, {});
  }

  private async get(k: string): Promise<void> {
    const call = this.context.nowNs();
    const result = await this.send('GET', k, {}, undefined, [200, 404]);
    let out: HistoryOutcome = { st: 'fail' };
    if (typeof result === 'object') {
      const { status, headers, body } = result;
      const rev = Number(headers['kvorum-revision']);
      const etag = String(headers['etag']);
      const [mod, ver] = [Number(etag.slice(1, -1)), Number(headers['kvorum-version'])];
      out = status === 404 ? { st: 'ok', rev, v: null, ver: 0 } : { st: 'ok', rev, v: body, mod, ver };
      if (status === 200) this.lastRead = { key: k, value: body, etag };
    }
    this.context.record({ c: this.name, op: 'get', k, call, ret: this.context.nowNs(), out });
  }

  private async write(write: WriteOperation, condition: Readonly<Record<string, string>>): Promise<void> {
    const { context } = this;
    const mayRepeat =
      context.idempotencyKeyScope === 'all' || (context.idempotencyKeyScope === 'puts' && write.op === 'put');
    const repeats = mayRepeat && this.prng.chance(0.5);
    const headers = repeats ? { ...condition, 'idempotency-key': `${this.name}-${this.writeCount}` } : condition;
    const body = write.v ?? undefined;
    const call = context.nowNs();
    let out: HistoryOutcome = { st: 'fail' };
    for (let attempt = 1; ; attempt++) {
      const result = await this.send(body === undefined ? 'DELETE' : 'PUT', write.k, headers, body, [200, 412]);
      if (typeof result === 'object') {
        out = toHistoryOutcome(write, result);
        break;
      }
      // Even if a retry is rejected, this attempt may have been applied, so the outcome stays unknown.
      if (result === 'lost') out = { st: 'unknown' };
      if (!repeats || attempt === attemptsMax || !(await context.backOff())) break;
    }
    context.record({ c: this.name, ...write, call, ret: context.nowNs(), out });
  }

  /** Returns a response only if its status is one of `expected`. A rejection counts as `unsent`. */
  private async send(
    method: HttpRequest['method'],
    key: string,
    headers: HttpRequest['headers'],
    body: string | undefined,
    expected: readonly number[],
  ): Promise<HttpResult> {
    const timeoutMs = this.prng.pick(this.context.timeoutChoicesMs);
    const query = `key=${encodeURIComponent(key)}&timeoutMs=${timeoutMs}`;
    const result = await this.context.send(this.nodeIndex, { method, query, headers, body, timeoutMs });
    this.isNodeHealthy = typeof result === 'object' && expected.includes(result.status);
    if (this.isNodeHealthy) return result;
    this.switchNode();
    if (typeof result === 'string') return result;
    if (result.status === 504) return 'lost';
    if (noEffectStatuses.includes(result.status)) return 'unsent';
    throw new Error(`${method} /v1/kv?${query} got the status ${result.status}: ${result.body}`);
  }

  private switchNode(): void {
    this.nodeIndex = this.prng.integer(0, this.context.nodeCount - 1);
  }
}

/** A 412 does not carry the value that was found, so it only shows that nothing was written. */
function toHistoryOutcome({ op }: WriteOperation, { status, body }: HttpResponse): HistoryOutcome {
  if (status === 412) return { st: 'fail' };
  const { revision, deleted = 0 } = JSON.parse(body) as { revision: number; deleted?: number };
  return op === 'delete' ? { st: 'ok', rev: revision, n: deleted } : { st: 'ok', rev: revision };
}
