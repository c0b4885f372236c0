// Creates a client with real sockets, clocks and randomness, and waits until the cluster responds. Code that
// runs in the simulator never imports this file. A failed `connect` must leave nothing running.

import { randomBytes } from 'node:crypto';
import { KvorumError } from '../base/errors.js';
import { startupClockSkewMs } from '../certificates/credentials.js';
import {
  isAborted,
  cancelOnAbort,
  abortReason,
  stopListening,
  submitAbortable,
  checkSignalAcceptsListener,
} from './calls/abort-signals.js';
import * as check from './arguments.js';
import { connectError } from './calls/call-errors.js';
import { checkArgumentCount } from './calls/extra-arguments.js';
import { KvorumClient } from './client.js';
import { ClientEngine } from './engine/engine.js';
import type { ClientEnv, ClientNetwork } from './engine/env.js';
import { defaultCallTimeoutMs, resolveLimits } from './engine/limits.js';
import { withEnvironment } from './runtime/environment.js';
import { IdleExitEngine } from './runtime/idle-exit.js';
import type { EngineCallback, EngineGet } from './engine/requests.js';
import { ensureMaskingWorks } from './links/masking-fallback.js';
import { platform } from './links/platform.js';
import { CredentialSource, readCredentials, type TlsCredentials } from './links/tls-credentials.js';
import { openCredentials } from './links/tls-files.js';
import { checkTokenOption } from './links/token-source.js';
import { WebSocketClient } from './links/web-socket-client.js';
import type { ConnectOptions } from './options.js';

ensureMaskingWorks();

/** A read that only a leader with a quorum can serve. Whether the key exists does not matter. */
const leaderProbeRequest: EngineGet = {
  kind: 'get',
  key: '\0',
  consistency: { kind: 'linearizable' },
  revision: 0,
  minRevision: 0,
  readFrom: 'leaderOnly',
};

/**
 * Connects to a cluster. Resolves once a leader with a quorum has responded, or immediately with `lazy`.
 *
 * Without `endpoints` it reads KVORUM_ENDPOINTS, either KVORUM_TOKEN or KVORUM_TOKEN_FILE and, unless `tls` is set, also
 * KVORUM_CA, KVORUM_CERT, KVORUM_CERT_KEY, KVORUM_KEY_PASSPHRASE and KVORUM_SERVERNAME. An empty variable counts as unset.
 *
 * Fails with INVALID_ARGUMENT or ABORTED; with CONFIG for unusable certificates, keys or token files; with DENIED if the
 * nodes deny this client access; and with UNAVAILABLE after `timeoutMs`, or as soon as the certificates of
 * all endpoints have been rejected. An UNAVAILABLE error reports the state of each endpoint.
 *
 * @example
 * ```ts
 * import { connect } from 'kvorum';
 *
 * await using kv = await connect(); // reads KVORUM_ENDPOINTS
 * await using standby = await connect({ endpoints: ['standby1.example:7401'] });
 * ```
 */
export async function connect(options: ConnectOptions = check.noOptions): Promise<KvorumClient> {
  // eslint-disable-next-line prefer-rest-params -- A rest parameter would become a part of the public type.
  checkArgumentCount('connect', 1, arguments);
  const given = withEnvironment(check.checkOptions(options, 'connect'), process.env);
  const { endpoints, isSecure } = check.checkEndpoints(given.endpoints, given.tls !== undefined);
  const timeoutMs = check.checkTimeout(given.timeoutMs, defaultCallTimeoutMs);
  const givenLimits = check.checkLimits(given.limits);
  const limits = resolveLimits(givenLimits);
  const endpointsOnly = check.checkBooleanOption(given.endpointsOnly, 'endpointsOnly');
  const token = checkTokenOption(given.token, given.tokenFile);
  const lazy = check.checkBooleanOption(given.lazy, 'lazy');
  const allowExitOnIdle = check.checkBooleanOption(given.allowExitOnIdle, 'allowExitOnIdle');
  const signal = check.checkSignal(given.signal);
  checkSignalAcceptsListener(signal);
  const startedAtMs = platform.nowMs();
  const credentials = isSecure ? await loadCredentials(given.tls, timeoutMs, signal) : undefined;
  const { onDialEnded, allUntrustedError } = detectUntrustedEndpoints(endpoints);
  const network = new WebSocketClient({
    // The engine stops sending once `connectionBufferBytesMax` bytes are buffered. Twice that leaves space
    // for one more large message.
    bufferedBytesMax: 2 * limits.connectionBufferBytesMax,
    keepsProcessAlive: !allowExitOnIdle,
    credentials,
    token,
    hasTokenFile: given.tokenFile !== undefined,
    onDialEnded,
  });
  const addresses = { endpoints, endpointsOnly, limits: givenLimits };
  const engine = allowExitOnIdle
    ? new IdleExitEngine(createRealEnv(network, unrefTimeout), addresses, (done) => network.whenDrained(done))
    : new ClientEngine(createRealEnv(network, platform.setTimeout), addresses);
  network.attach(engine.networkHandler);
  const hasCredentials = isSecure || token !== undefined;
  const client = new KvorumClient(
    engine,
    timeoutMs,
    (done) => network.whenDrained(done),
    engine,
    undefined,
    hasCredentials,
  );
  engine.start();
  if (lazy) return client;
  const leftMs = Math.max(1, timeoutMs - Math.round(platform.nowMs() - startedAtMs));
  const failure = await Promise.race([waitForLeaderResponse(engine, leftMs, signal), allUntrustedError]);
  if (failure === undefined) return client;
  const seen = { description: engine.describe(), endpoints: engine.stateByAddress() };
  await client.close();
  throw connectError(failure, timeoutMs, seen);
}

/**
 * `allUntrustedError` resolves once every endpoint has presented an untrusted certificate, since waiting cannot help
 * then. An endpoint that has not responded may still be trustworthy.
 */
function detectUntrustedEndpoints(endpoints: readonly string[]): {
  readonly onDialEnded: (address: string, isDistrusted: boolean) => void;
  readonly allUntrustedError: Promise<KvorumError>;
} {
  const possible = new Set(endpoints);
  const { promise: allUntrustedError, resolve } = Promise.withResolvers<KvorumError>();
  const onDialEnded = (address: string, isDistrusted: boolean): void => {
    if (isDistrusted) possible.delete(address);
    else if (endpoints.includes(address)) possible.add(address);
    if (possible.size === 0)
      resolve(new KvorumError('IDENTITY', 'no endpoint presented a certificate that this client trusts'));
  };
  return { onDialEnded, allUntrustedError };
}

/**
 * Loads the TLS credentials for all connections. Bounded by the timeout and signal, since a `tls` function
 * may hang.
 */
async function loadCredentials(
  tls: ConnectOptions['tls'],
  timeoutMs: number,
  signal: AbortSignal | undefined,
): Promise<CredentialSource> {
  if (typeof tls !== 'function') {
    const given = check.checkTls(tls === undefined ? {} : tls);
    return withDeadline(openCredentials(given, startupClockSkewMs), timeoutMs, signal);
  }
  const read = async (earlyMs = 0): Promise<TlsCredentials> => {
    let given: unknown;
    try {
      given = await tls();
    } catch (cause) {
      const reason = cause instanceof Error ? cause.message : 'it threw a value that is not an Error';
      throw new KvorumError('CONFIG', `tls: the function failed: ${reason}`, { cause });
    }
    return readCredentials(check.checkTls(given), earlyMs);
  };
  const credentials = await withDeadline(read(startupClockSkewMs), timeoutMs, signal);
  return new CredentialSource(credentials, read);
}

async function withDeadline<T>(pending: Promise<T>, timeoutMs: number, signal: AbortSignal | undefined): Promise<T> {
  let stop = (): void => undefined;
  const end = new Promise<never>((_resolve, reject) => {
    const cancel = (cause: unknown): void =>
      reject(new KvorumError('ABORTED', 'connect was aborted while loading the TLS credentials', { cause }));
    const onTimeout = (): void =>
      reject(new KvorumError('UNAVAILABLE', `tls returned no certificates within ${timeoutMs} ms`));
    const timer = platform.setTimeout(onTimeout, timeoutMs);
    const call = { cancel };
    if (signal !== undefined) cancelOnAbort(signal, call);
    if (isAborted(signal)) cancel(abortReason(signal));
    stop = () => {
      platform.clearTimeout(timer);
      if (signal !== undefined) stopListening(signal, call);
    };
  });
  try {
    return await Promise.race([pending, end]);
  } finally {
    stop();
  }
}

/** Resolves with `undefined` once a leader has responded, or with the error. */
function waitForLeaderResponse(
  engine: ClientEngine,
  timeoutMs: number,
  signal: AbortSignal | undefined,
): Promise<KvorumError | undefined> {
  return new Promise((resolve) => {
    const done: EngineCallback = (result) => resolve(result instanceof KvorumError ? result : undefined);
    if (signal === undefined) engine.submit(leaderProbeRequest, timeoutMs, done);
    else submitAbortable(engine, leaderProbeRequest, timeoutMs, signal, done);
  });
}

/** A timer that does not keep the process alive. */
const unrefTimeout = (callback: () => void, delayMs: number): NodeJS.Timeout =>
  platform.setTimeout(callback, delayMs).unref();

function createRealEnv(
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
