// Puts the keys of locks and of the kit into words.

import { asBuffer, type ByteString } from '../../../base/bytes.js';
import { findServicePrefix, KeyClassifier, type KitKey } from '../../../kit/overview/key-classifier.js';
import { formatKey, type Step } from './steps.js';

export interface StepName {
  /** Empty for bookkeeping that the reader need not see. */
  readonly text: string;
  /** The same without ids. */
  readonly kind: string;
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
  [/^w\//, 'put', ({ isClosing }) => (isClosing === true ? 'stop taking tasks' : 'register as a worker')],
];

const logRules: readonly Rule[] = [
  [/^e\//, 'putStamped', ({ type, stream }) => (stream === undefined ? `publish event "${String(type)}"` : '')],
  [/^s\/(.*)\0/s, 'put', ({ type }) => `append event "${String(type)}" to stream %`],
  [/^c\/(.*)\/cursor$/s, 'put', 'move the cursor of follower %'],
  [/^about$/, 'put', 'store the settings of the log'],
];

const inspectedBytesMax = 4_096;

export class KeyNames {
  private readonly kitKeys = new KeyClassifier();
  private readonly lockQueues = new Set<ByteString>();
  private readonly lockByKey = new Map<ByteString, ByteString>();
  private readonly lockByLease = new Map<number | undefined, ByteString>();

  learn({ verb, key, value, leaseId }: Step): void {
    if (verb === 'lock') {
      const lock = key.slice(0, key.lastIndexOf('/'));
      this.lockQueues.add(`${lock}/`);
      this.lockByKey.set(key, lock);
      this.lockByLease.set(leaseId, lock);
    }
    if (value !== undefined) this.kitKeys.learn(key, startOf(value));
  }

  isDeadLetter({ verb, key }: Step): boolean {
    return verb === 'put' && this.kitKeys.classify(key)?.rest.startsWith('dead/') === true;
  }

  /** Returns `undefined` for a key of the user's own. */
  name(step: Step): StepName | undefined {
    const lock = step.key === '' ? this.lockByLease.get(step.leaseId) : this.lockByKey.get(step.key);
    if (lock !== undefined) return fillIn(lockWords[step.verb] ?? '', lock);
    if (step.verb === 'changes' && this.lockQueues.has(step.key))
      return fillIn('check who holds the lock %', step.key.slice(0, -1));
    const service = step.value && findServicePrefix(step.key, startOf(step.value));
    if (service !== undefined) return fillIn('register under %', service);
    const kitKey = this.kitKeys.classify(step.key);
    return kitKey && applyRules(step, kitKey);
  }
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
    return { text: `${text} in ${formatKey(prefix)}`, kind: `${kind} in ${formatKey(prefix)}` };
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
