// The node's side of the fault controls of `kvorum dev`. It obeys only the IPC channel to the parent process, so
// nothing on the node's port can inject a fault.

import type { WebSocketNetwork } from '../../transport/websocket-network.js';
import type { Backend } from '../backend.js';

/** From `kvorum dev` to a node. */
export type DevCommand = { readonly isIsolated: boolean } | { readonly probeId: number; readonly timeoutMs: number };

/** The response to a probe. A node sends it only if a quorum has confirmed that it has applied every committed entry. */
export interface DevProbeResult {
  readonly probeId: number;
  readonly leaderId: string | undefined;
}

/** From a node to `kvorum dev`, once it obeys commands and whenever this changes. */
export interface DevRaftStatus {
  readonly term: number;
  readonly leaderId: string | undefined;
}

export interface DevExtension {
  /** Where `kvorum dev` serves the controls. */
  readonly origin: string;
  mount(backend: Backend, network: WebSocketNetwork): { stop(): void };
}

const reportIntervalMs = 50;

export function createDevExtension(origin: string): DevExtension {
  return { origin, mount: connectToDevProcess };
}

function connectToDevProcess(backend: Backend, network: WebSocketNetwork): { stop(): void } {
  // The callback takes the error of a closed channel, which stops the node anyway.
  const send = (message: DevRaftStatus | DevProbeResult): void => void process.send?.(message, () => undefined);
  const obey = (command: DevCommand): void => {
    if ('isIsolated' in command) return network.setIsolated(command.isIsolated);
    backend.awaitReadBarrier(command.timeoutMs).then(
      () => send({ probeId: command.probeId, leaderId: backend.cluster()?.leaderId }),
      () => undefined,
    );
  };
  process.on('message', obey);
  process.channel?.unref();
  let last: DevRaftStatus | undefined;
  const timer = setInterval(() => {
    const { term = 0, leaderId } = backend.cluster() ?? {};
    if (term === last?.term && leaderId === last.leaderId) return;
    last = { term, leaderId };
    send(last);
  }, reportIntervalMs).unref();
  return {
    stop: () => {
      clearInterval(timer);
      process.off('message', obey);
    },
  };
}
