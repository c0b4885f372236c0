// Creates a simulated client: a virtual process that runs the production client engine. Its owner (workloads/
// or testing/cluster/client.ts) supplies the requests. Its clock is exact and its CPU time is zero, so only network
// faults and pauses affect it.

import { ClientEngine } from '../../client/engine/engine.js';
import type { ClientEnv, ClientNetworkHandler } from '../../client/engine/env.js';
import { hashUint32, deriveStreamId } from './hash-rng.js';
import type { Scheduler } from './scheduler.js';
import { VirtualClientNetwork } from './network/client-network.js';
import type { VirtualNetwork } from './network/network.js';
import { VirtualProcess } from './machine/process.js';

export interface StartedClient {
  readonly process: VirtualProcess;
  readonly engine: ClientEngine;
}

/** Creates a client's process and its engine's environment. `handler` is resolved lazily. */
export function createClientProcess(
  scheduler: Scheduler,
  network: VirtualNetwork,
  seed: number,
  name: string,
  ordinal: number,
  handler: () => ClientNetworkHandler,
): { process: VirtualProcess; env: ClientEnv } {
  const process = new VirtualProcess(scheduler, {
    name,
    ordinal,
    seed: hashUint32(seed, deriveStreamId(`client ${name}`), 0),
    clockRate: 1,
    clockStartMs: 0,
    wallOffsetMs: 0,
    eventCostUs: 0,
    clockReadCostUs: 0,
  });
  const { clock, timers, entropy } = process;
  const links = new VirtualClientNetwork(network, process, handler);
  return { process, env: { clock, timers, entropy, network: links } };
}

/** Starts a client that knows all the addresses. */
export function createClient(
  scheduler: Scheduler,
  network: VirtualNetwork,
  seed: number,
  name: string,
  ordinal: number,
  endpoints: readonly string[],
): StartedClient {
  const { process, env } = createClientProcess(scheduler, network, seed, name, ordinal, () => engine.networkHandler);
  const engine = new ClientEngine(env, { endpoints });
  engine.start();
  return { process, engine };
}
