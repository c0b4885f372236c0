// Checks counters that transactions increment by one. Each increment counts once, even if it was retried. A
// value that is read must therefore lie between the number of increments already acknowledged and the number
// that may have happened, no two increments may produce the same value, and none may exceed its `max`.

import { countBelow } from '../../../base/collections.js';
import type { HistoryOperation } from '../../history/file.js';
import { checkRealTimeOrder, type TimedOperation } from '../clients/real-time.js';
import type { Findings } from '../findings.js';
import { quote } from './evidence.js';

/** A response that reports a counter's value. */
interface CounterReading {
  readonly operation: HistoryOperation;
  /** The value before the transaction. */
  readonly valueBefore: number;
  /** The number of increments in the transaction. */
  readonly incrementCount: number;
}

interface CounterEvidence {
  readonly key: string;
  /** The call time of each increment that may have happened. */
  readonly callTimes: number[];
  /** The return time of each acknowledged increment. */
  readonly returnTimes: number[];
  readonly readings: CounterReading[];
}

/** Checks the steps `increment` and `number`. */
export function checkCounters(operations: readonly HistoryOperation[], findings: Findings): void {
  for (const { key, callTimes, returnTimes, readings } of collectEvidence(operations)) {
    for (const { operation, valueBefore, incrementCount } of readings) {
      const least = countBelow(returnTimes, operation.call);
      // Times are integers, and an increment called at the return time may have come first.
      const most = countBelow(callTimes, (operation.ret ?? Infinity) + 1) - incrementCount;
      const name = `the counter ${quote(key)} was read as ${valueBefore}`;
      if (valueBefore < least) {
        findings.add('acknowledgedWriteLost', `${name} after ${least} acknowledged increments`, operation);
      } else if (valueBefore > most) {
        findings.add('appliedTwice', `${name}, but at most ${most} other increments had started`, operation);
      }
    }
    checkUniqueIncrements(key, readings, findings);
    checkBounds(key, readings, findings);
    checkRealTimeOrder(readings.map(toTimedOperation), (stale, returnedBefore) => {
      const reason = `the counter ${quote(key)} was already higher before this transaction started, as this operation shows:`;
      findings.add('realTimeOrder', reason, stale, returnedBefore);
    });
  }
}

function collectEvidence(operations: readonly HistoryOperation[]): CounterEvidence[] {
  const counters = new Map<string, CounterEvidence>();
  for (const operation of operations) {
    const { call, ret, out } = operation;
    const own = new Map<string, number>();
    const previousValues = new Map<string, number>();
    for (const step of operation.steps ?? []) {
      if (step.op !== 'increment' && step.op !== 'number') continue;
      const { k: key } = step;
      const counter = counters.get(key) ?? { key, callTimes: [], returnTimes: [], readings: [] };
      counters.set(key, counter);
      const incremented = own.get(key) ?? 0;
      if (step.op === 'increment') {
        own.set(key, incremented + 1);
        if (out.st !== 'fail') counter.callTimes.push(call);
        if (out.st === 'ok' && ret !== null) counter.returnTimes.push(ret);
      } else if (step.v !== undefined && out.st === 'ok') {
        previousValues.set(key, step.v - incremented);
      }
    }
    for (const [key, valueBefore] of previousValues) {
      counters.get(key)?.readings.push({ operation, valueBefore, incrementCount: own.get(key) ?? 0 });
    }
  }
  for (const { callTimes, returnTimes } of counters.values())
    for (const times of [callTimes, returnTimes]) times.sort((a, b) => a - b);
  return [...counters.values()];
}

/** Checks that at most one increment produced each value. */
function checkUniqueIncrements(key: string, readings: readonly CounterReading[], findings: Findings): void {
  const producers = new Map<number, HistoryOperation>();
  for (const { operation, valueBefore, incrementCount } of readings) {
    for (let number = valueBefore + 1; number <= valueBefore + incrementCount; number++) {
      const other = producers.get(number);
      const reason = `another transaction also incremented the counter ${quote(key)} to ${number}:`;
      if (other !== undefined) findings.add('acknowledgedWriteLost', reason, operation, other);
      producers.set(number, operation);
    }
  }
}

function checkBounds(key: string, readings: readonly CounterReading[], findings: Findings): void {
  for (const { operation, valueBefore } of readings) {
    let value = valueBefore;
    for (const step of operation.steps ?? []) {
      if (step.op !== 'increment' || step.k !== key || ++value <= (step.max ?? Infinity)) continue;
      findings.add('counterBound', `the counter ${quote(key)} reached ${value}, above the step's max`, operation);
    }
  }
}

function toTimedOperation({
  operation,
  valueBefore,
  incrementCount,
}: CounterReading): TimedOperation<HistoryOperation> {
  const { call: callTime, ret } = operation;
  return {
    operation,
    callTime,
    returnTime: ret ?? Infinity,
    revision: valueBefore + incrementCount,
    isWrite: incrementCount > 0,
  };
}
