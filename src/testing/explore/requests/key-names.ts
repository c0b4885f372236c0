// Puts the keys of locks and of the kit into words.

import { asBuffer, type ByteString } from '../../../base/bytes.js';
import { findServicePrefix, KeyClassifier, type KitKey } from '../../../kit/overview/key-classifier.js';
import type { RecordedRequest } from '../run/events.js';
import { formatKey, type Step } from './steps.js';

export interface StepName {
  /** Empty for bookkeeping that the reader need not see. */
  readonly text: string;
  /** The same without ids. */
  readonly kind: string;
  /** Whether it deletes, cancels or pauses something of the kit's. */
  readonly isRemoval?: boolean;
}

/** The task, schedule, group or stream that a key of the kit belongs to. */
export interface KitSubject {
  /** It is unique across queues and logs. */
  readonly key: string;
  readonly id: string;
}

type Header = Readonly<Record<string, unknown>>;
/** `%` stands for the pattern's group, which is an id. */
type Rule = readonly [pattern: RegExp, verb: string, words: string | ((header: Header) => string)];

const lockWords: Readonly<Record<string, string>> = {
  'take a lease': 'take a lease for the lock %',
  lock: 'request the lock %',
  delete: 'release the lock %',
  'revoke a lease': 'release the lock %',
};

const hexDigits = [...'0123456789abcdef'];

const journalWords: Readonly<Record<string, string>> = {
  begin: 'begins',
  wait: 'waits in',
  run: 'finishes',
  undo: 'has undone',
  confirm: 'has confirmed',
};

function describeJournalEntry({ kind, name, step }: Header): string {
  if (kind === 'decision') return 'saga % records its decision';
  const stepName = typeof name === 'string' ? `"${name}"` : String(Number(step ?? 0) + 1);
  return `saga % ${journalWords[String(kind)] ?? 'records'} step ${stepName}`;
}

function describeRecord({ outcome }: Header): string {
  return typeof outcome === 'string' && outcome !== 'dead' ? `record % as ${outcome}` : '';
}

/** `limit`, `pause` and `resume` all write the whole record, which shows only the resulting state. */
function describeLimits({ isPaused, running, starts }: Header, owner: string): string {
  const state = isPaused === true || running === 0 ? 'paused' : 'unpaused';
  const hasLimits = (running !== undefined && running !== 0) || starts !== undefined;
  return `set ${owner} to ${state}${hasLimits ? ' with limits' : ''}`;
}

const queueRules: readonly Rule[] = [
  [/^j\/(.*)\0/s, 'put', describeJournalEntry],
  [/^t\/(.*)/s, 'put', describeRecord],
  [/^q\//, 'putStamped', 'queue task %'],
  [/^kw\//, 'putStamped', 'queue task % behind its ordering key'],
  [/^run\/(.*)/s, 'put', 'claim task %'],
  [/^at\/.{12}(.*)/s, 'put', 'delay task %'],
  [/^dead\/(.*)/s, 'put', 'give up task % as a dead letter'],
  [/^m\/(.*?)\0.*\/q\//s, 'putStamped', 'send a message to task %'],
  [/^cancel\/(.*)/s, 'put', 'cancel task %'],
  [/^cron\/(.*)/s, 'put', 'update schedule %'],
  [/^cron\/(.*)/s, 'delete', 'remove schedule %'],
  [/^t\/(.*)/s, 'delete', 'remove the record of %'],
  [/^limits$/, 'put', (header) => describeLimits(header, 'the queue')],
  [/^limits$/, 'delete', 'clear the limits and any pause'],
  [/^gl\/(.*)/s, 'put', (header) => describeLimits(header, 'group %')],
  [/^gl\/(.*)/s, 'delete', 'remove the limits and any pause of group %'],
  [/^w\//, 'put', ({ isClosing }) => (isClosing === true ? 'stop taking tasks' : 'register as a worker')],
];

function describeStreamEvent({ id, type, erased }: Header): string {
  // The seal of a stream that the retention is deleting has the form of an erased event without an id.
  if (erased === true && id === '') return '';
  return erased === true ? 'erase events of stream %' : `append event "${String(type)}" to stream %`;
}

const logRules: readonly Rule[] = [
  [/^e\//, 'putStamped', ({ type, stream }) => (stream === undefined ? `publish event "${String(type)}"` : '')],
  [/^s\/(.*)\0/s, 'put', describeStreamEvent],
  [/^s\/(.*)\0/s, 'delete', 'remove events of stream %'],
  [/^s\/(.*)\0/s, 'delete from', 'remove events of stream %'],
  [/^e\//, 'delete', 'remove old events'],
  [/^c\/(.*)\/cursor$/s, 'put', 'move the cursor of follower %'],
  [/^about$/, 'put', 'store the settings of the log'],
];

/** Matches the words of the rules that remove or stop something. */
const removalPattern = /^(?:remove|erase|cancel) |^set .* to paused|^record % as (?:cancelled|discarded)/;
/** The keys of one task have one id, whatever their directory. */
const subjectPattern = /^(?:(cron|gl|s)|t|j|m|run|dead|cancel)\/([^\0]+)/;

const inspectedBytesMax = 4_096;

export class KeyNames {
  private readonly kitKeys = new KeyClassifier();
  private readonly lockQueues = new Set<ByteString>();
  private readonly lockByKey = new Map<ByteString, ByteString>();
  private readonly lockByLease = new Map<number | undefined, ByteString>();
  private readonly nameByQueueRead = new Map<Step, StepName>();

  /** The requests must come in the order in which they were sent. */
  learn(recorded: RecordedRequest): void {
    const { steps } = recorded;
    for (const { verb, key, value, leaseId } of steps) {
      if (verb === 'lock') {
        const lock = key.slice(0, key.lastIndexOf('/'));
        this.lockQueues.add(`${lock}/`);
        this.lockByKey.set(key, lock);
        this.lockByLease.set(leaseId, lock);
      }
      if (value !== undefined) this.kitKeys.learn(key, startOf(value));
    }
    const queue = findSearchedPrefix(recorded);
    if (queue === undefined || !this.lockQueues.has(queue)) return;
    for (const [at, step] of steps.entries())
      this.nameByQueueRead.set(step, fillIn(at === 0 ? 'check who holds the lock %' : '', queue.slice(0, -1)));
  }

  isDeadLetter({ verb, key }: Step): boolean {
    return verb === 'put' && this.kitKeys.classify(key)?.rest.startsWith('dead/') === true;
  }

  findSubject({ key }: Step): KitSubject | undefined {
    const kitKey = this.kitKeys.classify(key);
    const [, directory = 't', id] = subjectPattern.exec(kitKey?.rest ?? '') ?? [];
    return id === undefined ? undefined : { key: `${kitKey?.prefix}${directory}/${id}`, id };
  }

  /** Returns `undefined` for a key of the user's own. */
  name(step: Step): StepName | undefined {
    const lock = step.key === '' ? this.lockByLease.get(step.leaseId) : this.lockByKey.get(step.key);
    if (lock !== undefined) return fillIn(lockWords[step.verb] ?? '', lock);
    if (this.nameByQueueRead.has(step)) return this.nameByQueueRead.get(step);
    const service = step.value && findServicePrefix(step.key, startOf(step.value));
    if (service !== undefined) return fillIn('register under %', service);
    const kitKey = this.kitKeys.classify(step.key);
    return kitKey && applyRules(step, kitKey);
  }
}

/**
 * The prefix, if the request has a form in which a contender looks for earlier ones (`client/recipes/earlier-contenders.ts`).
 * The key alone does not show that, because the user's own keys may be under the name of a lock.
 */
function findSearchedPrefix({ steps, hasTimeout }: RecordedRequest): ByteString | undefined {
  const last = steps.at(-1);
  if (last?.verb === 'changes') return hasTimeout ? undefined : last.key;
  if (last?.verb !== 'get' || steps.length !== hexDigits.length + 1) return undefined;
  const isSearch = hexDigits.every((digit, at) => steps[at]?.verb === 'range' && steps[at].key === last.key + digit);
  return isSearch ? last.key.replace(/[\da-f]*$/, '') : undefined;
}

function startOf(value: Uint8Array): string {
  return asBuffer(value).toString('latin1', 0, inspectedBytesMax);
}

function applyRules({ verb, value }: Step, { kind: owner, prefix, rest }: KitKey): StepName {
  for (const [pattern, ruleVerb, words] of owner === 'queue' ? queueRules : logRules) {
    const match = verb === ruleVerb ? pattern.exec(rest) : null;
    if (match === null) continue;
    const header = parseHeader(value);
    const template = typeof words === 'string' ? words : words(header);
    if (template === '') break;
    const { text, kind } = fillIn(template, match[1] ?? String(header['id'] ?? ''));
    const place = ` in ${formatKey(prefix)}`;
    return { text: text + place, kind: kind + place, isRemoval: removalPattern.test(template) };
  }
  return { text: '', kind: '' };
}

function fillIn(template: string, id: ByteString): StepName {
  return { text: template.replace('%', () => formatKey(id)), kind: template.replace('%', '*') };
}

/** The kit's records start with a line of JSON. */
function parseHeader(value: Uint8Array | undefined): Header {
  if (value?.[0] !== '{'.charCodeAt(0)) return {};
  const end = value.indexOf('\n'.charCodeAt(0));
  try {
    return JSON.parse(asBuffer(value.subarray(0, end < 0 ? value.length : end)).toString()) as Header;
  } catch {
    return {};
  }
}
