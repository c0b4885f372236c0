// The child process of tls.ts: many clients connect to one node at once, and each does one get.

import { randomBytes } from 'node:crypto';
import { checkTls } from '../src/client/arguments.js';
import { KvorumClient } from '../src/client/client.js';
import { ClientEngine } from '../src/client/engine/engine.js';
import { resolveLimits } from '../src/client/engine/limits.js';
import type { TlsOptions } from '../src/client/index.js';
import { CredentialSource, readCredentials } from '../src/client/links/tls-credentials.js';
import { WebSocketClient } from '../src/client/links/web-socket-client.js';
import { systemClock, systemTimers } from '../src/server/platform.js';

export interface StormOptions {
  readonly address: string;
  readonly tls: TlsOptions;
  readonly count: number;
}

export interface StormStats {
  /** From the first connection attempt to the last response. */
  readonly seconds: number;
  readonly failed: number;
  /** This process's CPU time per client. */
  readonly cpuMs: number;
}

const { address, tls, count } = JSON.parse(process.argv[2] ?? '') as StormOptions;
// Read the credentials once, not in each `connect`. Real services read theirs at startup, on their own
// machines.
const credentials = new CredentialSource(await readCredentials(checkTls(tls)), undefined);
const limits = resolveLimits({});

function connectAndGet(): Promise<unknown> {
  const bufferedBytesMax = limits.connectionBufferBytesMax;
  const network = new WebSocketClient({ bufferedBytesMax, keepsProcessAlive: true, credentials });
  const env = { clock: systemClock, timers: systemTimers, entropy: { bytes: randomBytes }, network };
  const engine = new ClientEngine(env, { endpoints: [address], endpointsOnly: true, limits });
  network.attach(engine.networkHandler);
  const client = new KvorumClient(engine, 30_000, (done) => network.whenDrained(done));
  engine.start();
  return client.get('bench/key');
}

async function storm(): Promise<void> {
  const [startedMs, before] = [performance.now(), process.cpuUsage()];
  const ends = await Promise.allSettled(Array.from({ length: count }, connectAndGet));
  const { user, system } = process.cpuUsage(before);
  process.send?.({
    seconds: (performance.now() - startedMs) / 1_000,
    failed: ends.filter(({ status }) => status === 'rejected').length,
    cpuMs: (user + system) / 1_000 / count,
  } satisfies StormStats);
}

process.once('message', () => void storm());
process.once('disconnect', () => process.exit());
process.send?.('ready');
