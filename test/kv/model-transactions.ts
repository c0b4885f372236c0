// A simple reference model of transactions on a copy of all records, and a generator of random transactions.
// It shares no code with the state machine.

import * as fc from 'fast-check';
import type {
  Compare,
  KeyRecord,
  KeySpan,
  MutateStep,
  PutOperation,
  TransactionOperation,
  TransactionStep,
} from '../../src/kv/commands.js';

type Records = Map<string, KeyRecord>;

export interface ModelStepResult {
  readonly count: number;
  readonly more: boolean;
  readonly records: readonly KeyRecord[];
}

export interface ModelTransaction {
  readonly path: string;
  readonly records: Records;
  /** Keys written or deleted, in order. */
  readonly written: readonly string[];
  /** The result of each executed step other than a put. */
  readonly results: readonly ModelStepResult[];
  /** The first invalid step, which rejects the whole transaction. */
  readonly refusal?: {
    readonly code: 'INVALID_ARGUMENT' | 'CONFLICT' | 'LEASE_NOT_FOUND' | 'DENIED' | 'COMPACTED' | 'FUTURE_REVISION';
    readonly step: number;
  };
}

export interface ModelHistory {
  readonly revision: number;
  /** The last revision at which each key was written or deleted. */
  readonly lastWrites: ReadonlyMap<string, number>;
  /** History before this revision is compacted. */
  readonly compactedRevision: number;
  readonly leases: ReadonlyMap<number, { readonly owner?: string | undefined }>;
}

export function runTransaction(
  operation: TransactionOperation,
  before: Records,
  past: ModelHistory,
  principal?: string,
): ModelTransaction {
  const { revision } = past;
  const records = new Map(before);
  const written: string[] = [];
  const results: ModelStepResult[] = [];
  const steps: TransactionStep[] = [];
  let path = '';
  let refusal: ModelTransaction['refusal'];
  const decide = ({ compare, success, failure }: TransactionOperation): void => {
    const holds = compare.every((one) => evaluate(one, before, past));
    path += holds ? '\x01' : '\x00';
    for (const step of holds ? success : failure) {
      if (refusal !== undefined) return;
      if (step.kind === 'transaction') {
        decide(step);
        continue;
      }
      if (step.kind === 'mutate' && mutate(step, before.get(step.key)) === undefined) {
        refusal = { code: 'INVALID_ARGUMENT', step: steps.length };
      } else if (step.kind === 'mutate' && leavesBounds(step, before.get(step.key))) {
        refusal = { code: 'CONFLICT', step: steps.length };
      } else if (step.kind === 'put' && (step.keepValue ?? step.keepLease) === true && !before.has(step.key)) {
        refusal = { code: 'INVALID_ARGUMENT', step: steps.length };
      } else if ('leaseId' in step && step.leaseId !== undefined && !(step.kind === 'mutate' && before.has(step.key))) {
        const lease = past.leases.get(step.leaseId);
        if (lease === undefined) refusal = { code: 'LEASE_NOT_FOUND', step: steps.length };
        else if (lease.owner !== undefined && lease.owner !== '*' && lease.owner !== principal)
          refusal = { code: 'DENIED', step: steps.length };
      }
      steps.push(step);
    }
  };
  decide(operation);
  for (const [at, step] of steps.entries()) {
    if (step.kind !== 'readable') continue;
    if (step.revision > revision) refusal ??= { code: 'FUTURE_REVISION', step: at };
    if (step.revision < past.compactedRevision) refusal ??= { code: 'COMPACTED', step: at };
  }
  if (refusal !== undefined) return { path, records: before, written: [], results: [], refusal };
  const write = (key: string, value: Uint8Array, leaseId = 0): KeyRecord => {
    const current = records.get(key);
    const createRevision = current?.createRevision ?? revision + 1;
    const version = (current?.version ?? 0) + 1;
    const record = { key, value, createRevision, modRevision: revision + 1, version, leaseId };
    records.set(key, record);
    written.push(key);
    return record;
  };
  const remove = (keys: readonly string[]): void => {
    for (const key of keys) {
      records.delete(key);
      written.push(key);
    }
    results.push({ count: keys.length, more: false, records: [] });
  };
  for (const step of steps) {
    if (step.kind === 'put') {
      const old = before.get(step.key);
      const value = (step.keepValue === true ? old?.value : undefined) ?? step.value;
      write(step.key, value, step.keepLease === true ? old?.leaseId : step.leaseId);
    } else if (step.kind === 'mutate') {
      const record = write(
        step.key,
        mutate(step, before.get(step.key)) ?? step.operand,
        before.get(step.key)?.leaseId ?? step.leaseId,
      );
      results.push({ count: 0, more: false, records: [record] });
    } else if (step.kind === 'putStamped') {
      const stamp = `${hex(revision + 1, 16)}${hex(written.length, 4)}`;
      results.push({
        count: 0,
        more: false,
        records: [write(step.prefix + stamp, step.value, step.leaseId)],
      });
    } else if (step.kind === 'delete') {
      remove(records.has(step.key) ? [step.key] : []);
    } else if (step.kind === 'deleteRange') {
      remove(within(records, step).map(({ key }) => key));
    } else if (step.kind === 'get') {
      const record = records.get(step.key);
      results.push({ count: 0, more: false, records: record === undefined ? [] : [record] });
    } else if (step.kind === 'range') {
      const found = within(records, step);
      if (step.reverse) found.reverse();
      const shown = found
        .slice(0, step.limit)
        .map((record) => (step.keysOnly ? { ...record, value: new Uint8Array(0) } : record));
      results.push({ count: 0, more: found.length > step.limit, records: shown });
    }
  }
  return { path, records, written, results };
}

function hex(number: number, digits: number): string {
  return number.toString(16).padStart(digits, '0');
}

/** Assumes numbers small enough for plain arithmetic. */
function mutate({ how, operand }: MutateStep, current: KeyRecord | undefined): Uint8Array | undefined {
  const [old, given] = [current?.value, operand].map((bytes) => Buffer.from(bytes ?? []).toString('latin1'));
  if (how === 'append') return Buffer.from(`${old}${given}`, 'latin1');
  const isNumber = (text: string | undefined): boolean => String(Number(text)) === text && text !== 'NaN';
  if (!isNumber(given) || (current !== undefined && !isNumber(old))) return undefined;
  if (current === undefined) return operand;
  const [a, b] = [Number(old), Number(given)];
  return Buffer.from(String(how === 'increment' ? a + b : Math[how](a, b)));
}

function leavesBounds(step: MutateStep, current: KeyRecord | undefined): boolean {
  const result = Number(Buffer.from(mutate(step, current) ?? []).toString('latin1'));
  return result < Number(step.min ?? -Infinity) || result > Number(step.max ?? Infinity);
}

function evaluate(compare: Compare, records: Records, { lastWrites, compactedRevision }: ModelHistory): boolean {
  if (compare.kind === 'unchanged') {
    const { of, since } = compare;
    if (since < compactedRevision) return false;
    return [...lastWrites].every(([key, revision]) => revision <= since || !isWithin(key, of));
  }
  const { of, relation } = compare;
  const found = typeof of === 'string' ? [records.get(of)].filter((one) => one !== undefined) : within(records, of);
  if (found.length === 0 && compare.kind === 'value') return false;
  const orders =
    compare.kind === 'value'
      ? found.map(({ value }) => Buffer.compare(value, compare.value))
      : (found.length === 0 ? [0] : found.map((record) => record[compare.kind])).map((n) => n - compare.number);
  const holds = { '=': [0], '!=': [-1, 1], '<': [-1], '>': [1] }[relation];
  return orders.every((order) => holds.includes(Math.sign(order) + 0));
}

function within(records: Records, span: KeySpan): KeyRecord[] {
  return [...records.values()]
    .filter(({ key }) => isWithin(key, span))
    .sort((a, b) => Buffer.compare(Buffer.from(a.key, 'latin1'), Buffer.from(b.key, 'latin1')));
}

function isWithin(key: string, { start, end }: KeySpan): boolean {
  return key >= start && (end === undefined || key < end);
}

/** Puts that keep the key's value, its lease or both. */
export function keepingPutOf(
  key: fc.Arbitrary<string>,
  value: fc.Arbitrary<Uint8Array>,
  leaseId: fc.Arbitrary<number>,
): fc.Arbitrary<PutOperation> {
  const [kind, yes, empty] = [fc.constant('put' as const), fc.constant(true as const), fc.constant(new Uint8Array(0))];
  return fc.oneof(
    fc.record({ kind, key, value: empty, keepValue: yes }),
    fc.record({ kind, key, value: empty, leaseId, keepValue: yes }),
    fc.record({ kind, key, value, keepLease: yes }),
    fc.record({ kind, key, value: empty, keepValue: yes, keepLease: yes }),
  );
}

/** Random transactions that write no key twice, on these keys. */
export function transactionOf(
  key: fc.Arbitrary<string>,
  span: fc.Arbitrary<KeySpan>,
  revision: fc.Arbitrary<number>,
): fc.Arbitrary<TransactionOperation> {
  const of = fc.oneof({ weight: 3, arbitrary: key }, { weight: 1, arbitrary: span });
  const relation = fc.constantFrom('=' as const, '!=' as const, '<' as const, '>' as const);
  const digits = fc.constantFrom('0', '1', '-7', '12', '1e9', '07').map((text) => Buffer.from(text));
  const value = fc.oneof(fc.uint8Array({ maxLength: 2 }), digits);
  const number = fc.constantFrom('version' as const, 'createRevision' as const, 'modRevision' as const);
  const compare: fc.Arbitrary<Compare> = fc.oneof(
    { weight: 4, arbitrary: fc.record({ kind: number, of, relation, number: revision }) },
    { weight: 2, arbitrary: fc.record({ kind: fc.constant('value' as const), of, relation, value }) },
    {
      weight: 2,
      arbitrary: fc.record({ kind: fc.constant('unchanged' as const), of: span, since: revision }),
    },
  );
  const limit = fc.constantFrom(1, 2, 3, Number.MAX_SAFE_INTEGER);
  const leaseId = fc.integer({ min: 1, max: 3 });
  /** The empty key, which clients cannot write, has no lease record. */
  const leasedKey = key.filter((one) => one !== '');
  const { tree } = fc.letrec<{ tree: TransactionOperation; step: TransactionStep }>((tie) => ({
    step: fc.oneof(
      { maxDepth: 2, depthIdentifier: 'transaction' },
      fc.record({ kind: fc.constant('put' as const), key, value }),
      fc.record({ kind: fc.constant('put' as const), key: leasedKey, value, leaseId }),
      fc.oneof(
        keepingPutOf(leasedKey, value, leaseId),
        fc.record({ key: leasedKey, leaseId }).map((given): TransactionStep => ({
          kind: 'mutate',
          how: 'increment',
          operand: Uint8Array.of(0x31),
          ...given,
        })),
        span.map((one) => ({ kind: 'deleteRange' as const, ...one, bulk: true as const })),
        revision.map((at) => ({ kind: 'readable' as const, revision: Math.max(1, at) })),
      ),
      fc.record({ kind: fc.constant('delete' as const), key }),
      fc.record({
        kind: fc.constant('mutate' as const),
        key,
        how: fc.constantFrom('increment' as const, 'min' as const, 'max' as const, 'append' as const),
        operand: digits,
      }),
      fc.record(
        {
          kind: fc.constant('mutate' as const),
          key: leasedKey,
          how: fc.constant('increment' as const),
          operand: digits,
          min: fc.bigInt(-3n, 3n),
          max: fc.bigInt(-1n, 9n),
          leaseId,
        },
        { requiredKeys: ['kind', 'key', 'how', 'operand'] },
      ),
      fc.record({ kind: fc.constant('putStamped' as const), prefix: fc.constantFrom('b', 's/'), value }),
      fc.record({ kind: fc.constant('putStamped' as const), prefix: fc.constant('s/'), value, leaseId }),
      span.map((one) => ({ kind: 'deleteRange' as const, ...one })),
      fc.record({ kind: fc.constant('get' as const), key }),
      fc
        .record({ one: span, limit, reverse: fc.boolean(), keysOnly: fc.boolean() })
        .map(({ one, ...rest }) => ({ kind: 'range' as const, ...one, ...rest })),
      tie('tree'),
    ),
    tree: fc.record({
      kind: fc.constant('transaction' as const),
      compare: fc.array(compare, { maxLength: 2 }),
      success: fc.array(tie('step'), { maxLength: 4 }),
      failure: fc.array(tie('step'), { maxLength: 3 }),
    }),
  }));
  return tree.filter((operation) => !writesTwice(operation));
}

/** Tries every path through the transaction, ignoring its compares. */
function writesTwice(operation: TransactionOperation): boolean {
  const ways = ({ success, failure }: TransactionOperation): TransactionStep[][] =>
    [success, failure].flatMap((branch) =>
      branch.reduce<TransactionStep[][]>(
        (before, step) => {
          const then = step.kind === 'transaction' ? ways(step) : [[step]];
          return before.flatMap((steps) => then.map((more) => [...steps, ...more]));
        },
        [[]],
      ),
    );
  return ways(operation).some((steps) =>
    steps.some((step, at) => steps.some((other, place) => place !== at && contradicts(step, other))),
  );
}

function contradicts(step: TransactionStep, other: TransactionStep): boolean {
  if (step.kind === 'putStamped') {
    const end = String.fromCharCode(step.prefix.charCodeAt(0) + 1);
    if (other.kind === 'deleteRange') {
      return other.start < end && (other.end === undefined || step.prefix < other.end);
    }
    return 'key' in other && other.kind !== 'get' && other.key.startsWith(step.prefix);
  }
  if (step.kind !== 'put' && step.kind !== 'mutate') return false;
  if (other.kind === 'deleteRange') return isWithin(step.key, other);
  return 'key' in other && other.kind !== 'get' && other.key === step.key;
}
