// Passes invalid values of every known kind, and valid bytes of every kind, to each argument and option of
// the public calls. The tables' types require an entry for every call and option. A rejected call must have
// no effect, and only `KvorumError` may be thrown.

import { createContext, runInContext } from 'node:vm';
import { expect, test } from 'vitest';
import { z } from 'zod';
import {
  connect,
  KvorumError,
  type ConnectOptions,
  type KvorumClient,
  type TlsOptions,
} from '../../src/client/index.js';
import { testCluster } from '../../src/testing/index.js';

type Kind =
  | 'bytes'
  | 'selection'
  | 'keys'
  | 'signal'
  | 'count'
  | 'guard'
  | 'duration'
  | 'flag'
  | 'consistency'
  | 'place'
  | 'addresses'
  | 'limits'
  | 'tls'
  | 'function'
  | 'integer'
  | 'date'
  | 'position'
  | 'ranges'
  | 'filter'
  | 'name'
  | 'lease'
  /** None of the test values is valid. */
  | 'null'
  | 'other'
  | 'codec'
  /** An object whose only option is a signal, or no argument. */
  | 'options';

/** Every call that takes arguments, but those of listeners. */
type Method = Exclude<
  {
    [Name in keyof KvorumClient]: KvorumClient[Name] extends (...given: never[]) => unknown ? Name : never;
  }[keyof KvorumClient],
  'close' | 'on' | 'off' | symbol
>;
type Given<Name extends Method> = Required<Parameters<KvorumClient[Name]>>;
type Before<All extends unknown[]> = All extends [...infer First, unknown] ? First : never;
type Last<All extends unknown[]> = All extends [...unknown[], infer Options] ? Options : never;

type Argument = readonly [good: unknown, ...kinds: Kind[]];
type EachOf<All extends readonly unknown[]> = { readonly [Index in keyof All]: Argument };

interface Call<Name extends Method> {
  readonly given: EachOf<Before<Given<Name>>>;
  readonly options: { [Option in keyof Required<Last<Given<Name>>>]: Kind };
}

const ofCall = { signal: 'signal', timeoutMs: 'duration' } as const;
const ofWrite = { guard: 'guard', ...ofCall } as const;
const ofRead = {
  consistency: 'consistency',
  revision: 'count',
  minRevision: 'count',
  readFrom: 'place',
  ...ofCall,
} as const;
const ofLock = {
  ttlMs: 'other',
  lease: 'other',
  waitMs: 'count',
  shared: 'flag',
  permits: 'count',
  signal: 'signal',
} as const;
const ofSelection = { prefix: 'bytes', start: 'bytes', end: 'bytes' } as const;
const ofWatched = { key: 'bytes', ranges: 'ranges', ...ofSelection } as const;

const calls: { readonly [Name in Method]: Call<Name> } = {
  put: {
    given: [
      ['k', 'bytes'],
      ['v', 'bytes'],
    ],
    options: {
      ifRevision: 'count',
      ifAbsent: 'flag',
      previous: 'flag',
      lease: 'lease',
      ttlMs: 'duration',
      keepLease: 'flag',
      ...ofWrite,
    },
  },
  get: { given: [['k', 'bytes']], options: ofRead },
  getMany: { given: [[['k'], 'keys']], options: ofRead },
  getWithRevision: { given: [['k', 'bytes']], options: ofRead },
  update: {
    given: [
      ['k', 'bytes'],
      [() => 'v', 'function'],
    ],
    options: { ttlMs: 'duration', ...ofWrite },
  },
  getTtl: { given: [['k', 'bytes']], options: ofCall },
  setTtl: {
    given: [
      ['k', 'bytes'],
      [null, 'null', 'duration'],
    ],
    options: { ifRevision: 'count', ...ofWrite },
  },
  delete: {
    given: [['k', 'bytes', 'selection']],
    options: { ifRevision: 'count', previous: 'flag', ...ofWrite },
  },
  range: {
    given: [],
    options: { ...ofSelection, after: 'bytes', limit: 'count', reverse: 'flag', keysOnly: 'flag', ...ofRead },
  },
  count: { given: [], options: { ...ofSelection, ...ofRead } },
  countWithRevision: { given: [], options: { ...ofSelection, ...ofRead } },
  status: { given: [], options: ofCall },
  backup: { given: [], options: { currentOnly: 'flag', from: 'name', verify: 'flag', ...ofCall } },
  raiseFormat: { given: [[1, 'count']], options: ofCall },
  txn: { given: [[{ success: [{ put: 'k', value: 'v' }] }, 'options']], options: ofWrite },
  batch: { given: [[[{ put: 'k', value: 'v' }]]], options: ofWrite },
  increment: {
    given: [
      ['k', 'bytes'],
      [5, 'integer'],
    ],
    options: { previous: 'flag', ttlMs: 'duration', ...ofWrite },
  },
  history: { given: [['k', 'bytes']], options: { limit: 'count', revision: 'count', ...ofCall } },
  diff: {
    given: [
      [1, 'count'],
      [2, 'count'],
    ],
    options: { ...ofSelection, ...ofCall },
  },
  undo: { given: [[1, 'count']], options: { ...ofWrite, ...ofSelection } },
  watch: {
    given: [],
    options: {
      ...ofWatched,
      startRevision: 'count',
      startAfter: 'position',
      current: 'flag',
      previous: 'flag',
      keysOnly: 'flag',
      filter: 'filter',
      resync: 'flag',
      readFrom: 'place',
      signal: 'signal',
    },
  },
  live: { given: [], options: { ...ofWatched, ...ofCall } },
  changesSince: {
    given: [[1, 'position']],
    options: { key: 'bytes', limit: 'count', ...ofSelection, ...ofCall },
  },
  collection: {
    given: [['k/'], [z.string()]],
    options: { codec: 'codec', version: 'count', upgrade: 'function' },
  },
  revisionAt: { given: [[new Date(0), 'date']], options: ofCall },
  compact: { given: [[1, 'count']], options: ofWrite },
  raiseRevision: { given: [[1, 'count']], options: ofWrite },
  lease: { given: [], options: { ttlMs: 'other', ...ofWrite } },
  keepAlive: { given: [[() => 'done', 'function']], options: { ttlMs: 'other', ...ofWrite } },
  grantLease: { given: [], options: { ttlMs: 'other', ...ofWrite } },
  keepLeaseAlive: { given: [[7, 'lease']], options: ofWrite },
  leases: { given: [], options: ofCall },
  leaseKeys: { given: [[7, 'lease']], options: ofCall },
  revokeLease: { given: [[7, 'lease']], options: ofWrite },
  lock: { given: [['l', 'name']], options: ofLock },
  tryLock: {
    given: [['l', 'name']],
    options: {
      ttlMs: 'other',
      lease: 'other',
      shared: 'flag',
      permits: 'count',
      signal: 'signal',
    },
  },
  withLock: {
    given: [
      ['l', 'name'],
      [() => 'done', 'function'],
    ],
    options: ofLock,
  },
  lead: {
    given: [
      ['l', 'name'],
      [() => 'done', 'function'],
    ],
    options: { ttlMs: 'other', value: 'bytes', signal: 'signal' },
  },
  leader: { given: [['l', 'name']], options: { signal: 'signal' } },
  barrier: {
    given: [['l', 'name']],
    options: { parties: 'count', ttlMs: 'other', waitMs: 'count', signal: 'signal' },
  },
  queue: { given: [['l', 'name']], options: { ttlMs: 'other' } },
  transactWithRevision: {
    given: [[() => 'done', 'function']],
    options: { attemptsMax: 'count', ...ofWrite },
  },
  transact: {
    given: [[() => 'done', 'function']],
    options: { attemptsMax: 'count', ...ofWrite },
  },
};

const connectOptions: { readonly [Option in keyof Required<ConnectOptions>]: Kind } = {
  endpoints: 'addresses',
  tls: 'tls',
  token: 'function',
  tokenFile: 'name',
  timeoutMs: 'duration',
  signal: 'signal',
  lazy: 'flag',
  endpointsOnly: 'flag',
  allowExitOnIdle: 'flag',
  limits: 'limits',
};

const throwing = (): never => {
  throw new Error('a trap');
};
const realm = createContext({});
const elsewhere = (code: string): unknown => runInContext(code, realm) as unknown;

function detached<View extends ArrayBufferView>(view: View): View {
  structuredClone(view.buffer, { transfer: [view.buffer as ArrayBuffer] });
  return view;
}

function resizable(bytes: number): ArrayBuffer {
  return Reflect.construct(ArrayBuffer, [bytes, { maxByteLength: 16 }]) as ArrayBuffer;
}

/** A view whose buffer is detached. */
function cutOff(): Uint8Array {
  const buffer = resizable(8);
  const view = new Uint8Array(buffer, 4, 4);
  (buffer as ArrayBuffer & { resize(bytes: number): void }).resize(2);
  return view;
}

function revoked(target: object): object {
  const { proxy, revoke } = Proxy.revocable(target, {});
  revoke();
  return proxy;
}

/** Each value, with the argument kinds for which it is valid. */
const hostile: readonly (readonly [words: string, value: () => unknown, ...right: Kind[]])[] = [
  ['null', () => null, 'guard', 'null'],
  ['NaN', () => Number.NaN],
  ['Infinity', () => Infinity],
  ['a negative number', () => -1, 'integer'],
  ['a fraction', () => 1.5, 'duration', 'date'],
  ['a number beyond 2^53', () => 2 ** 60],
  ['a number', () => 7, 'lease', 'count', 'duration', 'integer', 'date', 'position'],
  ['a bigint', () => 7n, 'integer'],
  ['true', () => true, 'flag'],
  ['a symbol', () => Symbol('s')],
  ['text', () => 'text', 'bytes', 'name', 'codec'],
  ['half of a surrogate pair', () => '\ud800'],
  ['a String object', () => new String('text')],
  ['a function', () => () => 'x', 'function'],
  ['an array', () => [1, 2]],
  ['an empty array', () => [], 'keys'],
  ['a sparse array', () => new Array(3)],
  ['an object', () => ({ a: 1 })],
  ['an empty object', () => ({}), 'limits', 'tls', 'options'],
  ['an object of another realm', () => elsewhere('({ a: 1 })')],
  ['an array of another realm', () => elsewhere('[1]')],
  ['a Map', () => new Map([['a', 1]])],
  ['a promise', () => Promise.resolve('x')],
  ['a date', () => new Date(0), 'date'],
  ['an ArrayBuffer', () => new ArrayBuffer(4)],
  ['a revoked proxy', () => revoked({})],
  ['a revoked proxy of an array', () => revoked([])],
  ['a proxy of bytes', () => new Proxy(new Uint8Array(4), {})],
  ['an object that inherits from bytes', () => Object.create(Uint8Array.prototype)],
  ['a proxy that throws', () => new Proxy({}, { get: throwing, ownKeys: throwing, has: throwing })],
  ['a proxy without a prototype', () => new Proxy({}, { getPrototypeOf: throwing, get: throwing })],
  ['a getter that throws', () => Object.defineProperty({}, 'prefix', { get: throwing, enumerable: true })],
  ['bytes whose memory was given away', () => detached(new Uint8Array(4))],
  ['a DataView whose memory was given away', () => detached(new DataView(new ArrayBuffer(4)))],
  ['bytes whose memory was cut off', cutOff],
  ['bytes of a length that throws', () => Object.defineProperty(new Uint8Array(4), 'byteLength', { get: throwing })],
  ['an AbortController', () => new AbortController(), 'options'],
  ['a half AbortSignal', () => ({ aborted: false, addEventListener: () => undefined })],
  ['an AbortSignal that throws', () => ({ aborted: false, addEventListener: throwing, removeEventListener: throwing })],
];

/** The code of the error that the call ends with; `undefined`: it succeeded. */
async function codeOf(call: () => unknown): Promise<string | undefined> {
  try {
    const result: unknown = await call();
    const isRange = typeof result === 'object' && result !== null && 'all' in result;
    if (isRange) await (result as { all(): Promise<unknown> }).all();
    const isOpen = typeof result === 'object' && result !== null && 'close' in result;
    if (isOpen) (result as { close(): void }).close();
    return undefined;
  } catch (error) {
    if (!KvorumError.is(error)) return `not a KvorumError: ${String(error)}`;
    return error.outcome === 'none' ? error.code : `${error.code} with outcome ${error.outcome}`;
  }
}

function invoke(kv: KvorumClient, name: Method, given: readonly unknown[], options: unknown): unknown {
  return (kv[name] as (...all: unknown[]) => unknown).call(kv, ...given, options);
}

const rejections = ['INVALID_ARGUMENT', 'TOO_LARGE'];

test.each(Object.keys(calls) as Method[])(
  '%s rejects every invalid argument before it has any effect',
  async (name) => {
    await using cluster = await testCluster({ nodes: 1, seed: 1 });
    const kv = cluster.client();
    const { revision } = await kv.put('before', '');
    const call = calls[name] as unknown as { given: Argument[]; options: Record<string, Kind> };
    const good = call.given.map(([value]) => value);
    const seen: string[] = [];
    const attempt = async (what: string, given: readonly unknown[], options: unknown): Promise<void> => {
      const code = await codeOf(() => invoke(kv, name, given, options));
      if (!rejections.includes(code ?? '')) seen.push(`${what}: ${code ?? 'taken'}`);
    };
    for (const [message, value, ...right] of hostile) {
      for (const [index, [, ...kinds]] of call.given.entries()) {
        if (kinds.some((kind) => right.includes(kind))) continue;
        await attempt(
          `argument ${index}, ${message}`,
          good.map((old, place) => (place === index ? value() : old)),
          {},
        );
      }
      for (const [option, kind] of Object.entries(call.options)) {
        if (!right.includes(kind)) await attempt(`${option}, ${message}`, good, { [option]: value() });
      }
      if (!right.includes('options')) await attempt(`options, ${message}`, good, value());
    }
    expect(seen).toEqual([]);
    expect((await kv.put('after', '')).revision).toBe(revision + 1);
  },
);

test('connect rejects every invalid option before it dials', async () => {
  const good = { endpoints: ['127.0.0.1:1'], lazy: true };
  for (const [message, value, ...right] of hostile) {
    for (const [option, kind] of Object.entries(connectOptions)) {
      if (right.includes(kind)) continue;
      const code = await codeOf(() => connect({ ...good, [option]: value() }));
      expect(code, `${option}, ${message}`).toBe('INVALID_ARGUMENT');
    }
    if (right.includes('options')) continue;
    expect(await codeOf(() => connect(value() as never)), message).toBe('INVALID_ARGUMENT');
  }
});

test('invalid tls options are rejected too, also when a function returns them', async () => {
  const seen: string[] = [];
  const attempt = async (what: string, tls: ConnectOptions['tls']): Promise<void> => {
    const code = await codeOf(() => connect({ endpoints: ['127.0.0.1:1'], lazy: true, tls }));
    if (code !== 'INVALID_ARGUMENT' && code !== 'CONFIG') seen.push(`${what}: ${code ?? 'taken'}`);
  };
  for (const [message, value, ...right] of hostile) {
    if (!right.includes('tls')) await attempt(`from a function, ${message}`, () => value() as TlsOptions);
    for (const field of ['ca', 'cert', 'key', 'passphrase', 'servername']) {
      const given = value();
      const isRight =
        (field === 'passphrase' && typeof given === 'string') || (field === 'servername' && given === 'text');
      if (!isRight) await attempt(`${field}, ${message}`, { [field]: given });
    }
  }
  expect(seen).toEqual([]);
});

test('an invalid listener or event name is rejected', async () => {
  await using cluster = await testCluster({ nodes: 1, seed: 1 });
  const kv = cluster.client();
  const seen: string[] = [];
  for (const call of ['on', 'off'] as const) {
    for (const [message, value, ...right] of hostile) {
      const names = [() => kv[call](value() as never, () => undefined)];
      if (!right.includes('function')) names.push(() => kv[call]('leader', value() as never));
      for (const attempt of names) {
        const code = await codeOf(() => void attempt());
        if (code !== 'INVALID_ARGUMENT') seen.push(`${call}, ${message}: ${code ?? 'taken'}`);
      }
    }
  }
  expect(seen).toEqual([]);
});

test('an option is read once: what was checked is what is used', async () => {
  await using cluster = await testCluster({ nodes: 1, seed: 1 });
  const kv = cluster.client();
  await kv.put('k', 'v');
  let reads = 0;
  const options = {
    get ifRevision(): number {
      return reads++ === 0 ? 7 : 1;
    },
  };
  await expect(kv.put('k', 'w', options)).rejects.toMatchObject({ code: 'CONFLICT' });
  expect(reads).toBe(1);
  class Inheriting {
    get ifAbsent(): boolean {
      return true;
    }
  }
  await expect(kv.put('k', 'w', new Inheriting())).rejects.toMatchObject({ code: 'CONFLICT' });
});

test('the options of a get are read once, also if they are inherited, and a getter that throws is named', async () => {
  await using cluster = await testCluster({ nodes: 1, seed: 1 });
  const kv = cluster.client();
  const { revision } = await kv.put('k', 'old');
  await kv.put('k', 'new');
  let reads = 0;
  class Inheriting {
    readonly timeoutMs = 1_000;
    get revision(): number {
      return revision + reads++;
    }
  }
  expect([(await kv.get('k', new Inheriting()))?.text(), reads]).toEqual(['old', 1]);
  const broken = Object.defineProperty({ timeoutMs: 1_000 }, 'minRevision', { get: throwing });
  await expect(kv.get('k', broken)).rejects.toThrow('minRevision cannot be read');
  await expect(kv.get('k', { timeoutMs: 1_000, revison: 1 } as never)).rejects.toThrow(
    'revison is not an option of get',
  );
});

test.for<[string, (fields: object) => object]>([
  ['inherits them', (fields) => Object.create(fields) as object],
  ['hides them', (fields) => Object.defineProperties({}, hidden(fields))],
  ['is a proxy that does not list them', (fields) => new Proxy({}, { get: (_, name) => Reflect.get(fields, name) })],
])('options and steps keep their fields if the object %s', async ([, wrap]) => {
  await using cluster = await testCluster({ nodes: 1, seed: 1 });
  const kv = cluster.client();
  await kv.batch([wrap({ put: 'k', value: 'v' }) as never]);
  await expect(kv.put('k', 'w', wrap({ ifAbsent: true }))).rejects.toMatchObject({ code: 'CONFLICT' });
  await expect(kv.batch([wrap({ delete: 'k', by: 1 }) as never])).rejects.toThrow('has a by');
  expect((await kv.get('k'))?.text()).toBe('v');
});

function hidden(fields: object): PropertyDescriptorMap {
  return Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, { value: value as unknown }]));
}

test('bytes of every realm and kind are stored as they are at the call', async () => {
  await using cluster = await testCluster({ nodes: 1, seed: 1 });
  const kv = cluster.client();
  const shared = new Uint8Array(new SharedArrayBuffer(8), 2, 4).fill(7);
  const growing = new Uint8Array(resizable(4)).fill(7);
  const kinds: [string, ArrayBufferView][] = [
    ['of another realm', elsewhere('new Uint8Array([7, 7, 7, 7])') as Uint8Array],
    ['a DataView of another realm', elsewhere('new DataView(new Uint8Array([7,7,7,7]).buffer)') as DataView],
    [
      'of a class with another length',
      new (class extends Uint8Array {
        override get length() {
          return 2;
        }
      })([7, 7, 7, 7]),
    ],
    ['shared', shared],
    ['resizable', growing],
    ['signed', new Int8Array([7, 7, 7, 7])],
    ['words', new Uint32Array([0x0707_0707])],
    ['a view in the middle', new Uint8Array(16).fill(7).subarray(5, 9)],
    ['a DataView', new DataView(new Uint8Array([1, 7, 7, 7, 7]).buffer, 1)],
    ['a Buffer', Buffer.from('\x07\x07\x07\x07')],
  ];
  for (const [what, bytes] of kinds) {
    const written = kv.put(bytes, bytes);
    new Uint8Array(bytes.buffer).fill(9);
    await written;
    const entry = await kv.get('\x07\x07\x07\x07');
    expect([what, entry?.value]).toEqual([what, new Uint8Array([7, 7, 7, 7])]);
    expect(await kv.delete('\x07\x07\x07\x07')).toMatchObject({ deleted: 1 });
  }
  for (const empty of [new Uint8Array(), new DataView(new ArrayBuffer(0)), elsewhere('new Uint8Array()')]) {
    await kv.put('empty', empty as Uint8Array);
    expect((await kv.get('empty'))?.value).toHaveLength(0);
  }
});

test('a signal that misbehaves after it is registered affects no call', async () => {
  await using cluster = await testCluster({ nodes: 1, seed: 1 });
  const kv = cluster.client();
  let calls = 0;
  const signal = {
    get aborted(): boolean {
      if (calls++ > 0) throwing();
      return false;
    },
    get reason(): never {
      return throwing();
    },
    addEventListener: (_type: string, listener: () => void) => void (abort = listener),
    removeEventListener: throwing,
  };
  let abort = (): void => undefined;
  await kv.put('k', 'v', { signal: signal as never });
  calls = 0;
  const reading = kv.get('k', { signal: signal as never });
  abort();
  await expect(reading).rejects.toMatchObject({ code: 'ABORTED' });
  expect((await kv.get('k'))?.text()).toBe('v');
});

test('one signal ends many calls, with one listener that goes with the last of them', async () => {
  await using cluster = await testCluster({ nodes: 1, seed: 1 });
  const kv = cluster.client();
  await kv.put('warm', 'up');
  const controller = new AbortController();
  const { signal } = controller;
  let listeners = 0;
  let listenersMax = 0;
  const add = signal.addEventListener.bind(signal);
  const remove = signal.removeEventListener.bind(signal);
  signal.addEventListener = ((...given: Parameters<typeof add>) => {
    listenersMax = Math.max(listenersMax, ++listeners);
    add(...given);
  }) as typeof add;
  signal.removeEventListener = ((...given: Parameters<typeof remove>) => {
    listeners--;
    remove(...given);
  }) as typeof remove;
  const keys = Array.from({ length: 100 }, (_, index) => `k${index}`);
  await Promise.all(keys.map((key) => kv.put(key, '', { signal })));
  expect([listeners, listenersMax]).toEqual([0, 1]);
  const waiting = keys.map((key) => kv.get(key, { signal }));
  controller.abort('enough');
  const ends = await Promise.allSettled(waiting);
  expect(ends.every((end) => end.status === 'rejected' && KvorumError.is(end.reason, 'ABORTED'))).toBe(true);
  expect(listeners).toBe(0);
});
