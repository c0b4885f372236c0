// A callback version of the client's `transact`, because the simulator cannot await promises. It reads all
// keys at one revision, and writes the new values if none has changed. It must not restart after sending the
// write, which may have taken effect.

import { toBytes } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { EngineResult, ReadFrom } from '../../client/engine/requests.js';
import type { KeyRecord, TransactionOperation } from '../../kv/commands.js';
import type { OperationResult } from '../history/history.js';
import { type HistoryStep, isWriteStep } from '../history/steps.js';
import { readOptionsAt, type Submitter } from './requests.js';
import { textToKey, toReadStep, modRevisionEquals } from './steps.js';

const decoder = new TextDecoder();

export class ReadThenWrite {
  private readonly engine: Submitter;
  private readonly steps: readonly HistoryStep[];
  private readonly readFrom: ReadFrom;
  private readonly timeLeftMs: () => number;
  private readonly onResult: (result: OperationResult) => void;
  /** The revision of all reads; 0 before the first read, or if the store was empty. */
  private readRevision = 0;
  /** The record read for each step so far. */
  private foundRecords: (KeyRecord | undefined)[] = [];

  /** `steps` must be on lists and counters, each on a different key. */
  constructor(
    engine: Submitter,
    steps: readonly HistoryStep[],
    readFrom: ReadFrom,
    timeLeftMs: () => number,
    onResult: (result: OperationResult) => void,
  ) {
    this.engine = engine;
    this.steps = steps;
    this.readFrom = readFrom;
    this.timeLeftMs = timeLeftMs;
    this.onResult = onResult;
  }

  begin(): void {
    this.readRevision = 0;
    this.foundRecords = [];
    this.read();
  }

  private read(): void {
    const step = this.steps[this.foundRecords.length];
    if (step === undefined) {
      this.write();
      return;
    }
    if (this.foundRecords.length > 0 && this.readRevision === 0) {
      this.foundRecords.push(undefined);
      this.read();
      return;
    }
    const request = {
      kind: 'get',
      key: textToKey(step.k),
      ...readOptionsAt(this.readRevision, this.readFrom),
    } as const;
    this.engine.submit(request, this.timeLeftMs(), (response) => {
      // The read revision was compacted, so start again.
      if (KvorumError.is(response, 'COMPACTED')) this.begin();
      else if (KvorumError.is(response) || response.kind !== 'getResponse') this.fail(response);
      else {
        if (this.foundRecords.length === 0) this.readRevision = response.revision;
        this.foundRecords.push(response.record);
        this.read();
      }
    });
  }

  private write(): void {
    const operation = this.buildTransaction();
    if (operation.success.length === 0) {
      this.onResult({ kind: 'transacted', code: 'OK', revision: this.readRevision, steps: this.stepsWithReadValues() });
      return;
    }
    this.engine.submit({ kind: 'transaction', operation }, this.timeLeftMs(), (response) => {
      if (KvorumError.is(response) || response.kind !== 'transacted') {
        this.fail(response);
        return;
      }
      const code = response.path === '\x01' ? 'OK' : 'CONFLICT';
      const writes = code === 'OK' ? this.steps.filter(({ op }) => isWriteStep(op)) : [];
      const { revision } = response;
      this.onResult({ kind: 'transacted', code, revision, steps: [...this.stepsWithReadValues(), ...writes] });
    });
  }

  private buildTransaction(): TransactionOperation {
    const compare = this.steps.map(({ k }, i) => modRevisionEquals(this.foundRecords[i]?.modRevision ?? 0, k));
    const success = this.steps.flatMap((step, i) => {
      const before = decoder.decode(this.foundRecords[i]?.value);
      const after = step.op === 'append' ? `${before}${step.v},` : `${Number(before) + 1}`;
      return isWriteStep(step.op) ? [{ kind: 'put', key: textToKey(step.k), value: toBytes(after) } as const] : [];
    });
    return { kind: 'transaction', compare, success, failure: [] };
  }

  private stepsWithReadValues(): HistoryStep[] {
    return this.steps.map((step, i) => {
      const record = this.foundRecords[i];
      return toReadStep(step, record === undefined ? [] : [decoder.decode(record.value)]);
    });
  }

  private fail(response: EngineResult | KvorumError): void {
    const isError = KvorumError.is(response);
    const code = isError ? response.code : `unexpected response ${response.kind} to a transaction`;
    this.onResult({ kind: 'failed', code, outcome: isError ? response.outcome : 'unknown' });
  }
}
