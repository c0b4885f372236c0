// Records client requests and responses with their times, as input for the checkers. A record is created
// before the request is sent and completed at most once. Keys and values are strings here.

import { assertNever } from '../../base/assert.js';
import type { Outcome } from '../../base/errors.js';
import type { Consistency } from '../../wire/clients/consistency.js';
import { describeStep, type HistoryStep, isWriteStep } from './steps.js';

export type OperationCall =
  /**
   * `condition` is the required modRevision, or 0 if the key must not exist. Values are unique in a run.
   * `twin` is a second key that gets the same value in the same transaction, and is never written otherwise.
   */
  | {
      readonly kind: 'put';
      readonly key: string;
      readonly value: string;
      readonly condition: number | undefined;
      readonly twin?: string;
    }
  | { readonly kind: 'delete'; readonly key: string; readonly condition: number | undefined }
  /** `consistency`: linearizable when absent. */
  | { readonly kind: 'get'; readonly key: string; readonly consistency?: Consistency }
  /** All keys from `start` on, at most `limit`. */
  | {
      readonly kind: 'range';
      readonly start: string;
      readonly limit: number;
      readonly consistency?: Consistency;
    }
  /**
   * Each key appears in one step. With `readsFirst` the client works like `transact`: it reads all keys at
   * one revision and writes only if none has changed. Otherwise the cluster executes the steps.
   */
  | { readonly kind: 'transaction'; readonly steps: readonly HistoryStep[]; readonly readsFirst: boolean };

export interface ObservedRecord {
  readonly key: string;
  readonly value: string;
  readonly modRevision: number;
  readonly createRevision: number;
  readonly version: number;
}

export type OperationResult =
  | {
      readonly kind: 'written';
      readonly code: 'OK' | 'CONFLICT';
      readonly revision: number;
      /** Keys deleted. */
      readonly count: number;
      /**
       * For a twin put: the key before the write and the twin after it, or the key that failed the condition
       * (null if absent). Omitted if history was compacted before the response was built.
       */
      readonly found?: readonly (ObservedRecord | null)[];
    }
  | { readonly kind: 'read'; readonly revision: number; readonly records: readonly ObservedRecord[] }
  | {
      readonly kind: 'transacted';
      /** CONFLICT means that a key had changed or already existed, and nothing was written. */
      readonly code: 'OK' | 'CONFLICT';
      readonly revision: number;
      /** The executed steps, with the values read. */
      readonly steps: readonly HistoryStep[];
    }
  | { readonly kind: 'failed'; readonly code: string; readonly outcome: Outcome };

export interface OperationRecord {
  readonly client: string;
  readonly call: OperationCall;
  /** Microseconds of virtual time. */
  readonly calledUs: number;
  /** The caller's timeout, plus any time for which its process was paused. */
  timeoutMs: number;
  returnedUs: number | undefined;
  result: OperationResult | undefined;
}

export class History {
  readonly operations: OperationRecord[] = [];

  begin(client: string, call: OperationCall, calledUs: number, timeoutMs: number): OperationRecord {
    const open = { returnedUs: undefined, result: undefined };
    const operation: OperationRecord = { client, call, calledUs, timeoutMs, ...open };
    this.operations.push(operation);
    return operation;
  }
}

/** Whether the operation created a revision. */
export function tookEffect({ call, result }: OperationRecord): boolean {
  if (result?.kind === 'transacted') return result.steps.some(({ op }) => isWriteStep(op));
  if (result?.kind !== 'written' || result.code !== 'OK') return false;
  return call.kind === 'put' || result.count > 0;
}

/** Whether the requested consistency level allows a stale read. */
export function mayBeStale({ call }: OperationRecord): boolean {
  const level = 'consistency' in call ? call.consistency?.kind : undefined;
  return level === 'serializable' || level === 'bounded';
}

/** Formats an operation for violations and traces. */
export function describeOperation({ client, call, result }: OperationRecord): string {
  if (call.kind === 'transaction') {
    const mode = call.readsFirst ? 'read, then write' : 'transaction';
    return `${client}: ${mode} (${call.steps.map(describeStep).join(', ')}) -> ${describeResult(result)}`;
  }
  const condition = 'condition' in call && call.condition !== undefined ? ` if ${call.condition}` : '';
  const what = call.kind === 'range' ? `range from ${call.start}` : `${call.kind} ${call.key}`;
  const twin = call.kind === 'put' && call.twin !== undefined ? ' and its paired key' : '';
  const value = call.kind === 'put' ? `${twin} = ${call.value}` : '';
  return `${client}: ${what}${value}${condition} -> ${describeResult(result)}`;
}

function describeResult(result: OperationResult | undefined): string {
  if (result === undefined) return 'no response';
  switch (result.kind) {
    case 'written':
      return `${result.code} at revision ${result.revision}, ${result.count} deleted`;
    case 'read': {
      const records = result.records.map(({ key, value, modRevision }) => `${key}=${value}@${modRevision}`);
      return `[${records.join(', ')}] at revision ${result.revision}`;
    }
    case 'transacted':
      return `${result.code} (${result.steps.map(describeStep).join(', ')}) at revision ${result.revision}`;
    case 'failed':
      return `${result.code}, outcome ${result.outcome}`;
    default:
      return assertNever(result);
  }
}
