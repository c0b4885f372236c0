// Reads and writes history files, which record client requests and responses as JSON lines. Any program can
// produce one. Each line is one operation:
//
// ```
// {"c":"c1","op":"cas","k":"x","v":"b","exp":"a","call":1200,"ret":3400,"out":{"st":"ok","rev":7,"ver":2}}
// {"c":"c2","op":"delete","k":["x","y","z"],"call":4100,"ret":5000,"out":{"st":"ok","rev":8,"n":2}}
// ```
//
// The second line deletes several keys atomically, at one revision. A range delete is written the same way,
// listing every key of the file in that range. A txn may list its steps (steps.ts), also on one line:
//
// ```
// {"c":"c3","op":"txn","k":["x","y"],"steps":[{"op":"append","k":"x","v":"a"},{"op":"list","k":"y",
//   "v":["b"]}],"call":5100,"ret":5900,"out":{"st":"ok"}}
// ```
//
// Parsing is strict, because misread evidence is worse than none. An incomplete or contradictory operation is
// rejected with its line number.

import { assertNever } from '../../base/assert.js';
import { KvorumError } from '../../base/errors.js';
import { describeStep, type HistoryStep, stepKinds } from './steps.js';

/** The type of an operation. `cas` writes only if the key has the expected value. */
export type HistoryKind = 'get' | 'put' | 'delete' | 'cas' | 'txn';

/**
 * The outcome as the client knows it.
 * - `ok`: the operation took effect between `call` and `ret`.
 * - `fail`: it certainly changed nothing. For a cas with `out.v`, the comparison ran and failed.
 * - `unknown`: a write may take effect at any time after `call`, or never; a read returned nothing.
 */
export type HistoryStatus = 'ok' | 'fail' | 'unknown';

/** How an operation in a history ended, and what it returned. */
export interface HistoryOutcome {
  readonly st: HistoryStatus;
  /**
   * The value found, or null if the key was absent. Required for an `ok` get. Optional for a failed cas,
   * where omitting it means that the comparison never ran. Not allowed elsewhere.
   */
  readonly v?: string | null;
  /**
   * The store's revision, an integer from 0. For a write that changed something, the revision it created. For
   * a get, a delete of nothing or a failed comparison, the revision of the whole store at the time of the
   * read (not the key's, which is `mod`). Optional.
   */
  readonly rev?: number;
  /** The modRevision of the value found by a get or a failed cas. Optional. */
  readonly mod?: number;
  /** The key's version after an `ok` put or cas, or as it was read; 0 if absent. Optional. */
  readonly ver?: number;
  /**
   * The number of keys removed by an `ok` delete, from 0 to its number of keys. Optional; without it, the
   * checkers cannot assume that the delete created `rev`.
   */
  readonly n?: number;
}

/** One operation of one client. Other fields of a line are ignored. */
export interface HistoryOperation {
  /** A non-empty client name. A client runs one operation at a time. */
  readonly c: string;
  readonly op: HistoryKind;
  /** The key. For a txn or a multi-key delete the file has a list, which is joined with commas here. */
  readonly k: string;
  /** The keys, if the file has a list. A delete lists each key once. */
  readonly keys?: readonly string[];
  /**
   * The value written by a put or cas; null for a cas that deletes. Required for those, not allowed
   * elsewhere.
   */
  readonly v?: string | null;
  /**
   * The value that a cas expects; null if the key must be absent. Required for a cas, not allowed elsewhere.
   */
  readonly exp?: string | null;
  /** The steps of a txn in order, each on one of its keys. Optional. */
  readonly steps?: readonly HistoryStep[];
  /** The call time in nanoseconds, 0 .. 2^53-1, on a clock shared by all clients in the file. */
  readonly call: number;
  /**
   * The return time, not before `call`. May be null only for an `unknown` outcome: the call never returned,
   * and the client has no later operations. After an `unknown` with a return time the client may continue.
   */
  readonly ret: number | null;
  readonly out: HistoryOutcome;
}

/** The maximum number of operations in one file. */
export const historyOperationsMax = 5_000_000;

const historyKinds: readonly HistoryKind[] = ['get', 'put', 'delete', 'cas', 'txn'];
const historyStatuses: readonly HistoryStatus[] = ['ok', 'fail', 'unknown'];

type Fields = Readonly<Record<string, unknown>>;
type KeyFields = Pick<HistoryOperation, 'k' | 'keys'>;
type StepFields = Pick<HistoryOperation, 'steps'>;

/**
 * Parses a history file. Operations are returned in file order, which need not be time order, and empty lines
 * are skipped. Throws INVALID_ARGUMENT with the line, field and reason for the first invalid operation, or
 * with both lines if two operations of one client overlap.
 *
 * @example
 * ```ts
 * import { readFileSync } from 'node:fs';
 * import { parseHistory } from 'kvorum/testing';
 *
 * const history = parseHistory(readFileSync('history.jsonl', 'utf8'));
 * ```
 */
export function parseHistory(text: string): HistoryOperation[] {
  const operations: HistoryOperation[] = [];
  const lines: number[] = [];
  const reader = new HistoryLineParser();
  let start = text.startsWith('\ufeff') ? 1 : 0;
  while (start < text.length) {
    const newline = text.indexOf('\n', start);
    const end = newline < 0 ? text.length : newline;
    const line = text.slice(start, end).trim();
    reader.lineNumber++;
    start = end + 1;
    if (line === '') continue;
    if (operations.length === historyOperationsMax) {
      reader.fail('operation', `exceeds the limit of ${historyOperationsMax} operations; split the file by key`);
    }
    operations.push(reader.parseOperation(line));
    lines.push(reader.lineNumber);
  }
  checkOverlaps(operations, lines);
  return operations;
}

/**
 * Serializes operations in the format that `parseHistory` reads.
 *
 * @example
 * ```ts
 * import { readFileSync } from 'node:fs';
 * import { formatHistory, parseHistory } from 'kvorum/testing';
 *
 * const history = parseHistory(readFileSync('history.jsonl', 'utf8'));
 * console.log(formatHistory(history.slice(0, 10)));
 * ```
 */
export function formatHistory(operations: Iterable<HistoryOperation>): string {
  const lines: string[] = [];
  for (const { c, op, k, keys, v, exp, steps, call, ret, out } of operations) {
    const { st, v: seen, rev, mod, ver, n } = out;
    const outcome = { st, v: seen, rev, mod, ver, n };
    // JSON leaves out what is undefined.
    lines.push(JSON.stringify({ c, op, k: keys ?? k, v, exp, steps, call, ret, out: outcome }), '\n');
  }
  return lines.join('');
}

/** Formats an operation for messages. */
export function describeHistoryOperation(operation: HistoryOperation): string {
  const { c, op, k, keys, v, exp, steps, call, ret, out } = operation;
  const named = keys === undefined ? quote(k) : quoteList(keys);
  const what = steps === undefined ? named : `(${steps.map(describeStep).join(', ')})`;
  const written = v === undefined ? '' : v === null ? ' deleting it' : ` = ${quote(v)}`;
  const condition = exp === undefined ? '' : exp === null ? ' if absent' : ` if ${quote(exp)}`;
  const revision = out.rev === undefined ? '' : ` at revision ${out.rev}`;
  const seen = out.v === undefined ? '' : out.v === null ? ', key absent' : `, value ${quote(out.v)}`;
  const version = out.ver === undefined || out.v === null ? '' : `, version ${out.ver}`;
  const deleted = out.n === undefined ? '' : `, ${out.n} deleted`;
  const times = `${call} to ${ret ?? 'the end'}`;
  const result = `${out.st}${seen}${version}${deleted}${revision}`;
  return `${c}: ${op} ${what}${written}${condition} -> ${result} (${times})`;
}

/** Formats the first few keys for messages. */
function quoteList(keys: readonly string[]): string {
  const more = keys.length > 4 ? `, ${keys.length - 4} more` : '';
  return `[${keys.slice(0, 4).map(quote).join(', ')}${more}]`;
}

/** Formats a key or value as a JSON string, truncating long ones. */
export function quote(text: string): string {
  return JSON.stringify(text.length > 40 ? `${text.slice(0, 40)}…` : text);
}

/** Parses lines and tracks the line number for errors. */
class HistoryLineParser {
  /** Counted from 1. */
  lineNumber = 0;

  fail(field: string, why: string): never {
    const details = { line: this.lineNumber, field };
    throw new KvorumError('INVALID_ARGUMENT', `history line ${this.lineNumber}: ${field} ${why}`, { details });
  }

  parseOperation(text: string): HistoryOperation {
    const fields = this.requireObject(this.parseJson(text), 'operation');
    const op = this.requireOneOf(fields['op'], 'op', historyKinds);
    const c = this.requireString(fields['c'], 'c');
    if (c === '') this.fail('c', 'is empty: it must name the client');
    const keys = this.parseKeys(fields, op);
    const out = this.parseOutcome(this.requireObject(fields['out'], 'out'), op);
    const keyCount = keys.keys?.length ?? 1;
    if (op === 'delete' && (out.n ?? 0) > keyCount) {
      this.fail('out.n', `is ${out.n}, but the number of deleted keys cannot exceed the ${keyCount} keys in field k`);
    }
    const call = this.requireInteger(fields['call'], 'call');
    const ret = fields['ret'] === null ? null : this.requireInteger(fields['ret'], 'ret');
    if (ret === null && out.st !== 'unknown') {
      this.fail(
        'ret',
        `is null, but out.st is ${quote(out.st)}: only an operation with an unknown outcome may lack a return time`,
      );
    }
    if (ret !== null && ret < call) this.fail('ret', `is ${ret}, which is earlier than the call time ${call}`);
    return {
      c,
      op,
      ...keys,
      ...this.parseArguments(fields, op),
      ...this.parseSteps(fields, op, keys),
      call,
      ret,
      out,
    };
  }

  private parseJson(text: string): unknown {
    try {
      return JSON.parse(text);
    } catch (error) {
      return this.fail('operation', `is not JSON: ${error instanceof Error ? error.message : String(error)}`);
    }
  }

  private parseKeys(fields: Fields, op: HistoryKind): KeyFields {
    const value = fields['k'];
    const mayBeList = op === 'txn' || (op === 'delete' && Array.isArray(value));
    if (!mayBeList) return { k: this.requireString(value, 'k') };
    if (!Array.isArray(value) || value.length === 0) {
      const why = op === 'txn' ? 'a txn needs a list of its keys' : 'a delete needs at least one key';
      this.fail('k', `is ${describeValue(value)}: ${why}`);
    }
    const keys = value.map((key: unknown, i) => this.requireString(key, `k[${i}]`));
    if (op === 'delete' && new Set(keys).size < keys.length) {
      const again = keys.findIndex((key, i) => keys.indexOf(key) < i);
      this.fail(`k[${again}]`, `is ${quote(keys[again] ?? '')}, which is in the list already`);
    }
    return { k: keys.join(','), keys };
  }

  private parseSteps({ steps }: Fields, op: HistoryKind, { k, keys }: KeyFields): StepFields {
    if (op !== 'txn') this.requireAbsent(steps, 'steps', op);
    if (steps === undefined || steps === null) return {};
    if (!Array.isArray(steps)) this.fail('steps', `is ${describeValue(steps)}, not a list`);
    return { steps: steps.map((step: unknown, i) => this.parseStep(step, `steps[${i}]`, keys ?? [k])) };
  }

  private parseStep(value: unknown, field: string, keys: readonly string[]): HistoryStep {
    const { op: kind, k: key, v, max } = this.requireObject(value, field);
    const op = this.requireOneOf(kind, `${field}.op`, stepKinds);
    const k = this.requireString(key, `${field}.k`);
    if (!keys.includes(k)) this.fail(`${field}.k`, `is ${quote(k)}, which is not listed in field k`);
    switch (op) {
      case 'append':
      case 'add':
        return { op, k, v: this.requireString(v, `${field}.v`) };
      case 'increment':
        this.requireAbsent(v, `${field}.v`, 'step that increments');
        return { op, k, ...(max === undefined ? {} : { max: this.requireInteger(max, `${field}.max`) }) };
      case 'list':
      case 'set':
        return { op, k, ...(v === undefined ? {} : { v: this.parseStrings(v, `${field}.v`) }) };
      case 'number':
        return { op, k, ...(v === undefined ? {} : { v: this.requireInteger(v, `${field}.v`) }) };
      default:
        return assertNever(op);
    }
  }

  private parseStrings(value: unknown, field: string): string[] {
    if (!Array.isArray(value)) this.fail(field, `is ${describeValue(value)}, not a list`);
    return value.map((element: unknown, i) => this.requireString(element, `${field}[${i}]`));
  }

  private parseArguments(fields: Fields, op: HistoryKind): { v?: string | null; exp?: string | null } {
    const { v, exp } = fields;
    switch (op) {
      case 'put':
        this.requireAbsent(exp, 'exp', op);
        return { v: this.requireString(v, 'v') };
      case 'cas':
        return { v: this.requireStringOrNull(v, 'v'), exp: this.requireStringOrNull(exp, 'exp') };
      case 'get':
      case 'delete':
      case 'txn':
        this.requireAbsent(v, 'v', op);
        this.requireAbsent(exp, 'exp', op);
        return {};
      default:
        return assertNever(op);
    }
  }

  private parseOutcome(fields: Fields, op: HistoryKind): HistoryOutcome {
    const st = this.requireOneOf(fields['st'], 'out.st', historyStatuses);
    const { v, rev, mod, ver, n } = fields;
    const isRead = op === 'get' && st === 'ok';
    const isChecked = op === 'cas' && st === 'fail' && v !== undefined;
    if (!isRead && !isChecked) this.requireAbsent(v, 'out.v', `${op} with out.st ${quote(st)}`);
    return {
      st,
      ...(isRead || isChecked ? { v: this.requireStringOrNull(v, 'out.v') } : {}),
      ...(rev === undefined ? {} : { rev: this.requireInteger(rev, 'out.rev') }),
      ...(mod === undefined ? {} : { mod: this.requireInteger(mod, 'out.mod') }),
      ...(ver === undefined ? {} : { ver: this.requireInteger(ver, 'out.ver') }),
      ...(n === undefined ? {} : { n: this.requireInteger(n, 'out.n') }),
    };
  }

  private requireObject(value: unknown, field: string): Fields {
    if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value as Fields;
    return this.fail(field, `is ${describeValue(value)}, not an object`);
  }

  private requireString(value: unknown, field: string): string {
    return typeof value === 'string' ? value : this.fail(field, `is ${describeValue(value)}, not a string`);
  }

  private requireStringOrNull(value: unknown, field: string): string | null {
    if (value === null || typeof value === 'string') return value;
    return this.fail(field, `is ${describeValue(value)}, not a string or null`);
  }

  private requireInteger(value: unknown, field: string): number {
    if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return value;
    return this.fail(field, `is ${describeValue(value)}, not an integer of 0 .. 2^53-1`);
  }

  private requireOneOf<T extends string>(value: unknown, field: string, names: readonly T[]): T {
    const found = names.find((name) => name === value);
    return found ?? this.fail(field, `is ${describeValue(value)}, not one of ${names.join(', ')}`);
  }

  /** Treats null as absent, because many programs write null for unset fields. */
  private requireAbsent(value: unknown, field: string, owner: string): void {
    if (value === undefined || value === null) return;
    this.fail(field, `is ${describeValue(value)}, but this field is not allowed for a ${owner}`);
  }
}

function describeValue(value: unknown): string {
  if (value === undefined) return 'missing';
  if (typeof value === 'string') return quote(value);
  const text = JSON.stringify(value);
  return text.length > 40 ? `${text.slice(0, 40)}…` : text;
}

/** Checks that a client's operations do not overlap, and that none follows one that never returned. */
function checkOverlaps(operations: readonly HistoryOperation[], lines: readonly number[]): void {
  const order = operations.map((_, i) => i).sort((a, b) => compareTimes(operations[a], operations[b]) || a - b);
  const lastOf = new Map<string, number>();
  for (const i of order) {
    const operation = operations[i] as HistoryOperation;
    const previousAt = lastOf.get(operation.c);
    lastOf.set(operation.c, i);
    const previous = previousAt === undefined ? undefined : operations[previousAt];
    if (previous === undefined || (previous.ret !== null && previous.ret <= operation.call)) continue;
    const both = [lines[previousAt ?? 0] ?? 0, lines[i] ?? 0];
    const until = previous.ret === null ? 'never returned' : `returned at ${previous.ret}`;
    throw new KvorumError(
      'INVALID_ARGUMENT',
      `history lines ${both[0]} and ${both[1]}: field c: operations of client ${quote(operation.c)} overlap: the first ${until}, the second was called at ${operation.call}; use a different client name for each concurrent operation`,
      { details: { line: both[1], lines: both, field: 'c' } },
    );
  }
}

/** Orders operations by call time, then by return time. An operation that never returned sorts last. */
export function compareTimes(a: HistoryOperation | undefined, b: HistoryOperation | undefined): number {
  return (a?.call ?? 0) - (b?.call ?? 0) || (a?.ret ?? Infinity) - (b?.ret ?? Infinity) || 0;
}
