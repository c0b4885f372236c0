// Describes requests and their results for a story.

import { inspect } from 'node:util';
import type { ByteString } from '../../../base/bytes.js';
import { KvorumError } from '../../../base/errors.js';
import { tryDecodeUtf8 } from '../../../base/escapes.js';
import type { KeyRecord } from '../../../kv/commands.js';
import { hasTakenEffect, type RecordedRequest, type RunLog } from '../run/events.js';
import { KeyNames } from './key-names.js';
import { shorten } from './shorten.js';
import { formatKey, hasSkippedAllWrites, hasSucceeded, type Step } from './steps.js';
import { fullValueLengthMax, ValueWords } from './value-words.js';

const stepsShownMax = 3;
const keyLengthMax = 100;

export function learnKeyNames(requests: readonly RecordedRequest[]): KeyNames {
  const names = new KeyNames();
  for (const { steps } of requests) for (const step of steps) names.learn(step);
  return names;
}

/** Knows the keys and values of one run. */
export class RequestWords {
  readonly names: KeyNames;
  private readonly values: ValueWords;
  private readonly stepsShownMax: number;
  private readonly replacedByStep = new Map<Step, Uint8Array | undefined>();

  /** With `isFull`, it leaves out no step, and shortens only huge values. */
  constructor({ requests, events }: RunLog, isFull: boolean) {
    this.names = learnKeyNames(requests);
    this.values = new ValueWords(isFull);
    this.stepsShownMax = isFull ? Infinity : stepsShownMax;
    const storedByKey = new Map<ByteString, Uint8Array | undefined>();
    for (const event of events) {
      if (!('recorded' in event) || event.recorded === undefined) continue;
      const { recorded } = event;
      const isResult = event.type === 'result';
      for (const step of this.listOwnSteps(recorded.steps)) {
        if (isResult || !this.replacedByStep.has(step)) this.replacedByStep.set(step, storedByKey.get(step.key));
        const value = step.verb === 'put' ? step.value : undefined;
        if (value !== undefined) this.values.learn(step.key, value);
        if (isResult && hasTakenEffect(recorded) && step.verb !== 'set the TTL of') storedByKey.set(step.key, value);
      }
    }
  }

  /** The steps on the user's own keys. */
  listOwnSteps(steps: readonly Step[]): Step[] {
    return steps.filter((step) => step.key !== '' && this.names.name(step) === undefined);
  }

  /** Empty if all steps are the bookkeeping of the kit. If there are too many, the user's own keys are kept. */
  describeSteps(steps: readonly Step[]): string {
    const visible = steps.filter((step) => this.names.name(step)?.text !== '');
    const kept = new Set([...new Set([...this.listOwnSteps(visible), ...visible])].slice(0, this.stepsShownMax));
    const texts = visible.filter((step) => kept.has(step)).map((step) => this.describeStep(step));
    const hiddenCount = visible.length - kept.size;
    return [...texts, ...(hiddenCount > 0 ? [`${hiddenCount} more`] : [])].join(', ');
  }

  describeRequest({ steps, request }: RecordedRequest): string {
    if (request === undefined)
      return steps.map(({ verb, value }) => `${verb}(${value && tryDecodeUtf8(value)})`).join();
    const text = this.describeSteps(steps);
    const isGuarded = steps[0]?.key !== '' && 'guard' in request && request.guard !== undefined;
    return isGuarded && text !== '' ? `${text} (guarded)` : text;
  }

  /** `undefined` if the request has no result yet. */
  describeResult({ request, role, steps, result, partnerResult }: RecordedRequest): string | undefined {
    if (request === undefined || result === undefined) return partnerResult;
    if (result instanceof KvorumError)
      return role === 'read' ? result.code : `${result.code}, outcome ${result.outcome}`;
    if (role !== 'read') {
      if (!hasSucceeded(request, result)) return steps[0]?.verb === 'lock' ? 'taken by another' : 'condition failed';
      if (hasSkippedAllWrites(request, result)) return 'condition failed';
      // The write of a contender succeeds whether or not another one holds the lock.
      if (steps[0]?.verb === 'lock') return 'in its queue';
      const isIncrement = steps.length === 1 && steps[0]?.verb === 'increment' && result.kind === 'transacted';
      return isIncrement ? this.describeRecord(result.results.at(-1)?.records[0]) : 'ok';
    }
    if (result.kind === 'getResponse') return this.describeRecord(result.record);
    if (result.kind === 'page') return describeRecords(result.records);
    if (result.kind === 'counted') return String(result.count);
    if (result.kind !== 'transacted') return 'ok';
    return result.results
      .slice(0, this.stepsShownMax)
      .map(({ records }) => (records.length > 1 ? describeRecords(records) : this.describeRecord(records[0])))
      .join(', ');
  }

  private describeStep(step: Step): string {
    const { verb, key, value } = step;
    const name = this.names.name(step);
    if (name !== undefined) return name.text;
    const target = key === '' ? verb : `${verb} ${shorten(formatKey(key), keyLengthMax)}`;
    if (value === undefined) return target;
    const words = this.values.describe(key, value, verb === 'put' ? this.replacedByStep.get(step) : undefined);
    return `${target} ${verb === 'increment' ? 'by' : '='} ${words}`;
  }

  private describeRecord(record: KeyRecord | undefined): string {
    return record === undefined ? 'nothing' : this.values.describe(record.key, record.value);
  }
}

/** An object of a class may be huge. Of an HTTP response, the status says enough. */
export function describeResponse(value: unknown): string {
  const isObject = typeof value === 'object' && value !== null;
  if (isObject && 'statusCode' in value) return `responds with status ${String(value.statusCode)}`;
  const isPlain = isObject && (Array.isArray(value) || value.constructor?.name === 'Object');
  const isOpaque = isObject && (!isPlain || Object.values(value).some((field) => typeof field === 'function'));
  if (value === undefined || isOpaque) return 'responds';
  return `responds with ${shorten(inspect(value, { breakLength: Infinity, compact: true, depth: 1 }), fullValueLengthMax)}`;
}

function describeRecords(records: readonly KeyRecord[]): string {
  if (records.length === 0) return 'nothing';
  return records.length > 2 ? `${records.length} keys` : records.map(({ key }) => formatKey(key)).join(', ');
}
