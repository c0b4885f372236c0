// Converts workload calls to client engine requests, and engine responses to history results.

import { assertNever } from '../../base/assert.js';
import { fromByteString, toBytes } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { EngineRequest, EngineResult, ReadFrom } from '../../client/engine/requests.js';
import type { KeyRecord, TransactionOperation } from '../../kv/commands.js';
import type { Consistency } from '../../wire/clients/consistency.js';
import type { OperationCall, OperationResult, ObservedRecord } from '../history/history.js';
import { textToKey, type ReadOptions, stepsToRequest, stepsToResult } from './steps.js';

/** The part of the production engine that the workload uses. */
export interface Submitter {
  /** `done` is called exactly once, never before `submit` has returned. */
  submit(request: EngineRequest, timeoutMs: number, done: (result: EngineResult | KvorumError) => void): void;
}

const decoder = new TextDecoder();

/** Builds the engine request for a call. A transaction's steps run on the server. */
export function toEngineRequest(call: OperationCall, readFrom: ReadFrom): EngineRequest {
  const linearizable = readOptionsAt(0, readFrom);
  switch (call.kind) {
    case 'put':
      if (call.twin !== undefined) return { kind: 'transaction', operation: putWithSecondKey(call, call.twin) };
      return {
        kind: 'write',
        operation: {
          kind: 'put',
          key: textToKey(call.key),
          value: toBytes(call.value),
          ...toCondition(call.condition),
        },
      };
    case 'delete':
      return {
        kind: 'write',
        operation: { kind: 'delete', key: textToKey(call.key), ...toCondition(call.condition) },
      };
    case 'get':
      return { kind: 'get', key: textToKey(call.key), ...linearizable, ...consistencyField(call) };
    case 'range':
      return {
        kind: 'range',
        start: textToKey(call.start),
        end: undefined,
        limit: call.limit,
        reverse: false,
        keysOnly: false,
        ...linearizable,
        ...consistencyField(call),
      };
    case 'transaction':
      return stepsToRequest(call.steps, linearizable);
    default:
      return assertNever(call);
  }
}

/** Revision 0 reads the latest state. */
export function readOptionsAt(revision: number, readFrom: ReadFrom): ReadOptions {
  return { consistency: { kind: 'linearizable' }, revision, minRevision: 0, readFrom };
}

function consistencyField({ consistency }: { consistency?: Consistency }): { consistency?: Consistency } {
  return consistency === undefined ? {} : { consistency };
}

function putWithSecondKey(
  { key, value, condition }: Extract<OperationCall, { kind: 'put' }>,
  twin: string,
): TransactionOperation {
  const [of, other, bytes] = [textToKey(key), textToKey(twin), toBytes(value)];
  const before = { kind: 'get', key: of } as const;
  return {
    kind: 'transaction',
    compare: condition === undefined ? [] : [{ kind: 'modRevision', of, relation: '=', number: condition }],
    success: [
      before,
      { kind: 'put', key: of, value: bytes },
      { kind: 'put', key: other, value: bytes },
      { kind: 'get', key: other },
    ],
    failure: [before],
  };
}

function toCondition(revision: number | undefined): {
  condition?: { readonly kind: 'modRevision'; readonly revision: number };
} {
  return revision === undefined ? {} : { condition: { kind: 'modRevision', revision } };
}

export function toOperationResult(call: OperationCall, response: EngineResult | KvorumError): OperationResult {
  if (KvorumError.is(response)) return { kind: 'failed', code: response.code, outcome: response.outcome };
  if (call.kind === 'transaction') return stepsToResult(call.steps, response);
  if (response.kind === 'written') {
    return { kind: 'written', code: response.code, revision: response.revision, count: response.count };
  }
  if (response.kind === 'getResponse') {
    const records = response.record === undefined ? [] : [toObservedRecord(response.record)];
    return { kind: 'read', revision: response.revision, records };
  }
  if (response.kind === 'page')
    return { kind: 'read', revision: response.revision, records: response.records.map(toObservedRecord) };
  if (response.kind !== 'transacted') {
    return {
      kind: 'failed',
      code: `unexpected response ${response.kind} to ${call.kind}`,
      outcome: 'unknown',
    };
  }
  const found = response.results.map(({ records: [record] }) =>
    record === undefined ? null : toObservedRecord(record),
  );
  const code = response.path === '\x01' ? 'OK' : 'CONFLICT';
  const written = { kind: 'written', code, revision: response.revision, count: 0 } as const;
  // The step results are missing if history was compacted in the meantime.
  return found.length === 0 ? written : { ...written, found };
}

function toObservedRecord(record: KeyRecord): ObservedRecord {
  const { modRevision, createRevision, version } = record;
  return {
    key: keyToText(record.key),
    value: decoder.decode(record.value),
    modRevision,
    createRevision,
    version,
  };
}

function keyToText(key: string): string {
  return decoder.decode(fromByteString(key));
}
