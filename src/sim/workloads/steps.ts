// Maps list, set and counter steps to store operations. A list is one value with a comma after each element,
// a set has one key per member, and a counter is a decimal string.

import { assertNever } from '../../base/assert.js';
import { type ByteString, toByteString, toBytes } from '../../base/bytes.js';
import type { EngineGet, EngineRequest, EngineResult } from '../../client/engine/requests.js';
import { kvLimits, type CompareNumber, type TransactionStep as KvStep } from '../../kv/commands.js';
import type { OperationResult } from '../history/history.js';
import { type HistoryStep, isWriteStep } from '../history/steps.js';

export type ReadOptions = Omit<EngineGet, 'kind' | 'key'>;

const decoder = new TextDecoder();

export function textToKey(key: string): ByteString {
  return toByteString(toBytes(key));
}

/** The key that stores a member of a set. */
export function memberKey(set: string, member: string): string {
  return `${set}/${member}`;
}

function parseElements(value: string): string[] {
  const elements = value.split(',');
  // Text after the last comma is malformed. Return it as an element so that the checker reports it.
  return elements.at(-1) === '' ? elements.slice(0, -1) : elements;
}

/**
 * Builds one request for all steps: a read-only transaction if none writes, or a conditional put for a single
 * `add`.
 */
export function stepsToRequest(steps: readonly HistoryStep[], read: ReadOptions): EngineRequest {
  const [first] = steps;
  if (steps.length === 1 && first?.op === 'add') {
    const condition = { kind: 'modRevision', revision: 0 } as const;
    const key = textToKey(memberKey(first.k, first.v));
    return { kind: 'write', operation: { kind: 'put', key, value: toBytes(first.v), condition } };
  }
  const compare = steps.flatMap((step) => (step.op === 'add' ? [modRevisionEquals(0, memberKey(step.k, step.v))] : []));
  const operation = { kind: 'transaction', compare, success: steps.map(toKvStep), failure: [] } as const;
  if (steps.some(({ op }) => isWriteStep(op))) return { kind: 'transaction', operation };
  return { kind: 'readTransaction', operation, ...read };
}

/** A comparison that the key has this modRevision; 0 means that it does not exist. */
export function modRevisionEquals(revision: number, key: string): CompareNumber {
  return { kind: 'modRevision', of: textToKey(key), relation: '=', number: revision };
}

function toKvStep(step: HistoryStep): KvStep {
  const key = textToKey(step.k);
  switch (step.op) {
    case 'append':
      return { kind: 'mutate', key, how: 'append', operand: toBytes(`${step.v},`) };
    case 'increment': {
      const bounds = step.max === undefined ? {} : { max: BigInt(step.max) };
      return { kind: 'mutate', key, how: 'increment', operand: toBytes('1'), ...bounds };
    }
    case 'add':
      return { kind: 'put', key: textToKey(memberKey(step.k, step.v)), value: toBytes(step.v) };
    case 'list':
    case 'number':
      return { kind: 'get', key };
    case 'set': {
      const [start, end] = [textToKey(memberKey(step.k, '')), textToKey(`${step.k}0`)];
      return { kind: 'range', start, end, limit: kvLimits.commandKeysMax, reverse: false, keysOnly: false };
    }
    default:
      return assertNever(step);
  }
}

/** Converts the response to `stepsToRequest` into the executed steps with their results. */
export function stepsToResult(steps: readonly HistoryStep[], response: EngineResult): OperationResult {
  if (response.kind === 'written') {
    const { code, revision } = response;
    return { kind: 'transacted', code, revision, steps: code === 'OK' ? steps : [] };
  }
  if (response.kind !== 'transacted') {
    return {
      kind: 'failed',
      code: `unexpected response ${response.kind} to a transaction`,
      outcome: 'unknown',
    };
  }
  const { revision, path, results } = response;
  if (path !== '\x01') return { kind: 'transacted', code: 'CONFLICT', revision, steps: [] };
  let resultIndex = 0;
  const done = steps.flatMap((step) => {
    // A put has no result, and no step has one if history was compacted before the response was built.
    const records = step.op === 'add' ? undefined : results[resultIndex++]?.records;
    if (records === undefined) return [step];
    const reading = toReadStep(
      step,
      records.map(({ value }) => decoder.decode(value)),
    );
    return isWriteStep(step.op) ? [step, reading] : [reading];
  });
  return { kind: 'transacted', code: 'OK', revision, steps: done };
}

/**
 * Builds the read step for the stored values: at most one for a list or counter, one per member for a set.
 */
export function toReadStep({ op, k }: HistoryStep, values: readonly string[]): HistoryStep {
  switch (op) {
    case 'append':
    case 'list':
      return { op: 'list', k, v: parseElements(values[0] ?? '') };
    case 'add':
    case 'set':
      return { op: 'set', k, v: values };
    case 'increment':
    case 'number':
      return { op: 'number', k, v: Number(values[0] ?? 0) };
    default:
      return assertNever(op);
  }
}
