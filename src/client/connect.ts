// Makes a client over real sockets, clocks and entropy, and waits until the cluster has answered. The only
// place of the client that knows of the real world besides its network; what runs in the simulator never
// imports it. Must leave nothing running when it fails.

import { randomBytes } from 'node:crypto';
import { KvorumError } from '../base/errors.js';
import { startupEarlyMs } from '../certificates/credentials.js';
import {
  isAborted,
  listenTo,
  reasonOf,
  stopListening,
  submitAbortable,
  tryToListen,
} from './abort-signals.js';
import * as check from './arguments.js';
import { connectError } from './call-errors.js';
import { KvorumClient } from './client.js';
import { ClientEngine } from './engine/engine.js';
import type { ClientEnv, ClientNetwork } from './engine/env.js';
import { defaultCallTimeoutMs, resolveLimits } from './engine/limits.js';
import { withEnvironment } from './environment.js';
import { IdleExitEngine } from './idle-exit.js';
import type { EngineDone, EngineGet } from './engine/requests.js';
import { platform } from './links/platform.js';
import { CredentialSource, readCredentials, type TlsCredentials } from './links/tls-credentials.js';
import { WebSocketClient } from './links/web-socket-client.js';
import type { ConnectOptions } from './options.js';

/** What only a leader that a majority follows can answer. Whether there is such a key does not matter. */
const leaderProbe: EngineGet = {
  kind: 'get',
  key: '\0',
  consistency: { kind: 'linearizable' },
  revision: 0,
  minRevision: 0,
  readFrom: 'leaderOnly',
};

/**
 * A client of the cluster that `endpoints` belong to. Resolves once a leader with a majority has answered, or
 * at once with `lazy`. Rejects with INVALID_ARGUMENT, with CONFIG for certificates and keys that cannot be
 * used, with DENIED when nodes let this client in no more, with ABORTED, or with UNAVAILABLE, saying what
 * became of each address: after `timeoutMs`, or as soon as it has refused the certificates of all endpoints.
 *
 * Without `endpoints` it reads KVORUM_ENDPOINTS, and without `tls` then also KVORUM_CA, KVORUM_CERT,
 * KVORUM_CERT_KEY and KVORUM_KEY_PASSPHRASE. An empty variable counts as unset.
 *
 * @example
 * await using kv = await connect({ endpoints: ['127.0.0.1:7401'] });
 * await using fromEnvironment = await connect();
 */
export async function connect(options: ConnectOptions = check.noOptions): Promise<KvorumClient> {
  const given = withEnvironment(check.optionsOf(options, 'connect'), process.env);
  const { endpoints, isSecure } = check.endpointsOf(given.endpoints, given.tls !== undefined);
  const timeoutMs = check.timeoutOf(given.timeoutMs, defaultCallTimeoutMs);
  const limits = resolveLimits(check.limitsOf(given.limits));
  const endpointsOnly = check.flagOf(given.endpointsOnly, 'endpointsOnly');
  const lazy = check.flagOf(given.lazy, 'lazy');
  const allowExitOnIdle = check.flagOf(given.allowExitOnIdle, 'allowExitOnIdle');
  const signal = check.signalOf(given.signal);
  tryToListen(signal);
  const begunAtMs = platform.nowMs();
  const credentials = isSecure ? await credentialsOf(given.tls, timeoutMs, signal) : undefined;
  const { onEnded, distrust } = watchTrust(endpoints);
  const network = new WebSocketClient({
    // The engine stops before; this is what a single large message may add.
    bufferedBytesMax: 2 * limits.connectionBufferBytesMax,
    holdsProcess: !allowExitOnIdle,
    credentials,
    onEnded,
  });
  const addresses = { endpoints, endpointsOnly, limits };
  const engine = allowExitOnIdle
    ? new IdleExitEngine(realEnv(network, unheld), addresses, (done) => network.whenDrained(done))
    : new ClientEngine(realEnv(network, platform.setTimeout), addresses);
  network.attach(engine.handler);
  const client = new KvorumClient(engine, timeoutMs, (done) => network.whenDrained(done));
  engine.start();
  if (lazy) return client;
  const leftMs = Math.max(1, timeoutMs - Math.round(platform.nowMs() - begunAtMs));
  const failure = await Promise.race([reachLeader(engine, leftMs, signal), distrust]);
  if (failure === undefined) return client;
  const seen = { words: engine.describe(), endpoints: engine.reasons() };
  await client.close();
  throw connectError(failure, timeoutMs, seen);
}

/**
 * `distrust` resolves once every endpoint has shown a certificate that is not believed: waiting mends nothing
 * then. One that does not answer may still be a good one.
 */
function watchTrust(endpoints: readonly string[]): {
  readonly onEnded: (address: string, isDistrusted: boolean) => void;
  readonly distrust: Promise<KvorumError>;
} {
  const possible = new Set(endpoints);
  let resolve: (error: KvorumError) => void;
  const distrust = new Promise<KvorumError>((given) => (resolve = given));
  const onEnded = (address: string, isDistrusted: boolean): void => {
    if (isDistrusted) possible.delete(address);
    else if (endpoints.includes(address)) possible.add(address);
    if (possible.size === 0)
      resolve(new KvorumError('IDENTITY', 'no endpoint is a node that this client trusts'));
  };
  return { onEnded, distrust };
}

/** What all nodes are dialed with. Gives up with `connect`: a function of the caller may never answer. */
async function credentialsOf(
  tls: ConnectOptions['tls'],
  timeoutMs: number,
  signal: AbortSignal | undefined,
): Promise<CredentialSource> {
  const read = async (earlyMs = 0): Promise<TlsCredentials> => {
    if (typeof tls !== 'function') return readCredentials(check.tlsOf(tls === undefined ? {} : tls), earlyMs);
    let given: unknown;
    try {
      given = await tls();
    } catch (cause) {
      const reason = cause instanceof Error ? cause.message : 'what it threw is no error';
      throw new KvorumError('CONFIG', `tls: the function failed: ${reason}`, { cause });
    }
    return readCredentials(check.tlsOf(given), earlyMs);
  };
  const credentials = await inTime(read(startupEarlyMs), timeoutMs, signal);
  return new CredentialSource(credentials, typeof tls === 'function' ? read : undefined);
}

async function inTime<T>(answer: Promise<T>, timeoutMs: number, signal: AbortSignal | undefined): Promise<T> {
  let stop = (): void => undefined;
  const end = new Promise<never>((_resolve, reject) => {
    const cancel = (cause: unknown): void =>
      reject(new KvorumError('ABORTED', 'connect was aborted before it had read tls', { cause }));
    const giveUp = (): void =>
      reject(new KvorumError('UNAVAILABLE', `tls gave no certificates within ${timeoutMs} ms`));
    const timer = platform.setTimeout(giveUp, timeoutMs);
    const call = { cancel };
    if (signal !== undefined) listenTo(signal, call);
    if (isAborted(signal)) cancel(reasonOf(signal));
    stop = () => {
      platform.clearTimeout(timer);
      if (signal !== undefined) stopListening(signal, call);
    };
  });
  try {
    return await Promise.race([answer, end]);
  } finally {
    stop();
  }
}

/** Resolves with why it could not be reached. */
function reachLeader(
  engine: ClientEngine,
  timeoutMs: number,
  signal: AbortSignal | undefined,
): Promise<KvorumError | undefined> {
  return new Promise((resolve) => {
    const done: EngineDone = (result) => resolve(result instanceof KvorumError ? result : undefined);
    if (signal === undefined) engine.submit(leaderProbe, timeoutMs, done);
    else submitAbortable(engine, leaderProbe, timeoutMs, signal, done);
  });
}

/** A timer that does not keep the process alive. */
const unheld = (callback: () => void, delayMs: number): NodeJS.Timeout =>
  platform.setTimeout(callback, delayMs).unref();

function realEnv(
  network: ClientNetwork,
  setTimeout: (callback: () => void, delayMs: number) => NodeJS.Timeout,
): ClientEnv {
  return {
    clock: { nowMs: platform.nowMs, wallMs: platform.wallMs },
    timers: {
      set: (delayMs, callback) => setTimeout(callback, delayMs),
      clear: (handle) => platform.clearTimeout(handle as NodeJS.Timeout),
      defer: (callback) => void platform.setImmediate(callback),
    },
    entropy: { bytes: (length) => randomBytes(length) },
    network,
  };
}
