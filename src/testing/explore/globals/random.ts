// The random functions of `Math` and `crypto`, in all their forms, drawn from the seed of a host. The real function runs
// first, so that it checks the arguments.

import type { KeyObject } from 'node:crypto';
import { toHex } from '../../../base/bytes.js';
import type { Prng } from '../../../base/prng.js';
import type { Host } from './host.js';
import { immediateDelayMs, VirtualTimer } from './timers.js';
import type { CallReal, Replacement, VirtualFunction } from './types.js';

type Target = ArrayBuffer | (ArrayBufferView & { readonly BYTES_PER_ELEMENT?: number });
type Draw = (host: Host, parameters: never, result: never) => unknown;

const crypto = process.getBuiltinModule('node:crypto');

/** A smaller buffer is the scratch space for one id. */
const poolBytesMin = 256;
/** The generator that has first filled a buffer, or `undefined` once another one has come. */
const ownerByPool = new WeakMap<Target, Prng | undefined>();

/**
 * Libraries such as uuid and nanoid keep a pool of random bytes in their module, so one run uses what another has left.
 * If the seed refilled that pool with the same bytes, ids would repeat within a run.
 */
function isSharedPool({ random }: Host, target: Target): boolean {
  if (target.byteLength < poolBytesMin) return false;
  const isShared = ownerByPool.has(target) && ownerByPool.get(target) !== random;
  ownerByPool.set(target, isShared ? undefined : random);
  return isShared;
}

/** `offset` and `size` count elements. */
function fill(host: Host, [target, offset = 0, size]: [Target, number?, number?]): Target {
  if (isSharedPool(host, target)) return target;
  const isView = ArrayBuffer.isView(target);
  const bytes = isView ? new Uint8Array(target.buffer, target.byteOffset, target.byteLength) : new Uint8Array(target);
  const elementBytes = (isView ? target.BYTES_PER_ELEMENT : undefined) ?? 1;
  const range = bytes.subarray(offset * elementBytes).subarray(0, size === undefined ? undefined : size * elementBytes);
  range.set(host.random.bytes(range.length));
  return target;
}

function fillResult(host: Host, _parameters: unknown, result: Target): Target {
  return fill(host, [result]);
}

function drawInteger(host: Host, [first, second]: [number, number?]): number {
  const [min, end] = second === undefined ? [0, first] : [first, second];
  return min + Math.floor(host.drawFraction() * (end - min));
}

function drawKey({ random }: Host, _parameters: unknown, { symmetricKeySize = 0 }: KeyObject): KeyObject {
  return crypto.createSecretKey(random.bytes(symmetricKeySize));
}

function drawUuid({ random }: Host): string {
  const digits = toHex(random.bytes(15));
  const variant = '89ab'.charAt(random.integer(0, 3));
  return digits.replace(/(.{8})(.{4})(.{3})(.{3})/, `$1-$2-4$3-${variant}$4-`);
}

function drawUuidV7(host: Host): string {
  const time = host.readClock().wallMs().toString(16).padStart(12, '0');
  return `${time.slice(0, 8)}-${time.slice(8)}-7${drawUuid(host).slice(15)}`;
}

function synchronous(draw: Draw): VirtualFunction {
  return (host, parameters, callReal) => draw(host, parameters, callReal() as never);
}

/** A callback runs in virtual time, and not when the thread pool is done. `realSync` is the form without one. */
function withCallback(draw: Draw, realSync?: (...parameters: never) => unknown): VirtualFunction {
  return (host, parameters: unknown[], callReal: CallReal) => {
    const callback = parameters.at(-1);
    if (typeof callback !== 'function') return draw(host, parameters as never, callReal() as never);
    const rest = parameters.slice(0, -1) as never;
    const value = draw(host, rest, (realSync === undefined ? callReal(rest) : realSync(...rest)) as never);
    new VirtualTimer(host, immediateDelayMs, false, () => void Reflect.apply(callback, undefined, [null, value]), []);
    return undefined;
  };
}

export function randomReplacements(): Replacement[] {
  const randomBytes = withCallback(fillResult);
  const callByName: Readonly<Record<string, VirtualFunction>> = {
    randomBytes,
    pseudoRandomBytes: randomBytes,
    prng: randomBytes,
    rng: randomBytes,
    randomFill: withCallback(fill, crypto.randomFillSync),
    randomFillSync: synchronous(fill),
    randomInt: withCallback(drawInteger),
    randomUUID: synchronous(drawUuid),
    randomUUIDv7: synchronous(drawUuidV7),
    generateKey: withCallback(drawKey, crypto.generateKeySync),
    generateKeySync: synchronous(drawKey),
  };
  return [
    { owner: Math, name: 'random', call: (host) => host.drawFraction() },
    ...Object.entries(callByName)
      .filter(([name]) => name in crypto)
      .map(([name, call]) => ({ owner: crypto, name, call })),
    { owner: crypto.webcrypto, name: 'randomUUID', call: drawUuid },
    { owner: crypto.webcrypto, name: 'getRandomValues', call: synchronous(fillResult) },
  ];
}
