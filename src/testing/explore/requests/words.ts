// Describes requests and their results for a story.

import { inspect } from 'node:util';
import { KvorumError } from '../../../base/errors.js';
import type { KeyRecord } from '../../../kv/commands.js';
import type { RecordedRequest, RunLog } from '../run/events.js';
import { KeyNames } from './key-names.js';
import type { ValuesByKey } from './replaced-values.js';
import { shorten, shortenAmong, shortenIds } from './shorten.js';
import { formatKey, hasSkippedAllWrites, hasSucceeded, type Step } from './steps.js';
import { fullValueLengthMax, ValueWords } from './value-words.js';

const stepsShownMax = 3;
const keyLengthMax = 100;
const argumentsLengthMax = 90;
const resultLengthMax = 48;
/** With how many others a text is compared, to find the part that sets it apart. */
export const comparedMax = 100;

export function learnKeyNames(requests: readonly RecordedRequest[]): KeyNames {
  const names = new KeyNames();
  for (const recorded of requests) names.learn(recorded);
  return names;
}

/** Knows the keys and values of one run. */
export class RequestWords {
  readonly names: KeyNames;
  private readonly values: ValueWords;
  private readonly stepsShownMax: number;
  private readonly lengthFactor: number;
  private readonly keys: readonly string[];
  private readonly callsByMethod: ReadonlyMap<string | undefined, readonly RecordedRequest[]>;

  /** With `isFull`, it leaves out no step, and shortens only huge values. */
  constructor({ requests }: RunLog, isFull: boolean) {
    this.names = learnKeyNames(requests);
    this.values = new ValueWords(isFull);
    this.stepsShownMax = isFull ? Infinity : stepsShownMax;
    this.lengthFactor = isFull ? Math.ceil(fullValueLengthMax / resultLengthMax) : 1;
    const steps = requests.flatMap((recorded) => this.listOwnSteps(recorded.steps));
    for (const { verb, key, value } of steps) if (verb === 'put' && value !== undefined) this.values.learn(key, value);
    const keys = new Set(steps.map(({ key }) => formatKey(key)).filter((key) => key.length > keyLengthMax));
    this.keys = [...keys].slice(0, comparedMax);
    this.callsByMethod = Map.groupBy(
      requests.filter(({ role }) => role === 'call'),
      ({ steps: [first] }) => first?.verb,
    );
  }

  /** The steps on the user's own keys. */
  listOwnSteps(steps: readonly Step[]): Step[] {
    return steps.filter((step) => step.key !== '' && this.names.name(step) === undefined);
  }

  /** Empty if all steps are the bookkeeping of the kit. If there are too many, the user's own keys are kept. */
  describeSteps(steps: readonly Step[], replaced?: ValuesByKey): string {
    // One removal, such as that of a stream, may take many keys. Other steps with equal words are separate changes.
    const changes = Map.groupBy(steps, (step) => {
      const name = this.names.name(step);
      return name?.isRemoval === true || name?.text === '' ? name.text : step;
    });
    const visible = [...changes].flatMap(([text, alike]) => (text === '' ? [] : alike.slice(0, 1)));
    const kept = new Set([...new Set([...this.listOwnSteps(visible), ...visible])].slice(0, this.stepsShownMax));
    const texts = visible.filter((step) => kept.has(step)).map((step) => this.describeStep(step, replaced));
    const hiddenCount = visible.length - kept.size;
    return [...texts, ...(hiddenCount > 0 ? [`${hiddenCount} more`] : [])].join(', ');
  }

  describeRequest(recorded: RecordedRequest, replaced?: ValuesByKey): string {
    const { steps, request, role } = recorded;
    if (role === 'webhook') return steps[0]?.verb ?? '';
    if (request === undefined)
      return `${steps[0]?.verb}(${this.describeCall(recorded, 'partnerArguments', argumentsLengthMax)})`;
    const text = this.describeSteps(steps, replaced);
    const isGuarded = steps[0]?.key !== '' && 'guard' in request && request.guard !== undefined;
    return isGuarded && text !== '' ? `${text} (guarded)` : text;
  }

  /** `undefined` if the request has no result yet. */
  describeResult(recorded: RecordedRequest): string | undefined {
    const { request, role, steps, result, partnerResult } = recorded;
    if (request === undefined)
      return this.describeCall(
        recorded,
        'partnerResult',
        partnerResult?.startsWith('the error') ? argumentsLengthMax : resultLengthMax,
      );
    if (result === undefined) return undefined;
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

  private describeCall(
    recorded: RecordedRequest,
    part: 'partnerArguments' | 'partnerResult',
    lengthMax: number,
  ): string {
    const calls = this.callsByMethod.get(recorded.steps[0]?.verb) ?? [];
    const others = calls.slice(0, comparedMax).map((call) => shortenIds(call[part] ?? ''));
    return shortenAmong(shortenIds(recorded[part] ?? ''), others, lengthMax * this.lengthFactor);
  }

  private describeStep(step: Step, replaced: ValuesByKey | undefined): string {
    const { verb, key, value } = step;
    const name = this.names.name(step);
    if (name !== undefined) return name.text;
    const target =
      key === '' ? verb : `${verb} ${shortenAmong(formatKey(key), this.keys, keyLengthMax * this.lengthFactor)}`;
    if (value === undefined) return target;
    const words = this.values.describe(key, value, verb === 'put' ? replaced?.get(key) : undefined);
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
  if (value instanceof Response) return `responds with status ${value.status}`;
  const isPlain = isObject && (Array.isArray(value) || value.constructor?.name === 'Object');
  const isOpaque = isObject && (!isPlain || Object.values(value).some((field) => typeof field === 'function'));
  if (value === undefined || isOpaque) return 'responds';
  return `responds with ${shorten(inspect(value, { breakLength: Infinity, compact: true, depth: 4 }), fullValueLengthMax)}`;
}

function describeRecords(records: readonly KeyRecord[]): string {
  if (records.length === 0) return 'nothing';
  return records.length > 2 ? `${records.length} keys` : records.map(({ key }) => formatKey(key)).join(', ');
}
