// The node's side of the fault controls of `kvorum dev`. It obeys only the IPC channel to the parent process, so
// nothing on the node's port can inject a fault.

import type { WebSocketNetwork } from '../../transport/websocket-network.js';
import type { Backend } from '../backend.js';

/** From `kvorum dev` to a node. */
export interface DevIsolationCommand {
  readonly isIsolated: boolean;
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
  const obey = (command: DevIsolationCommand): void => network.setIsolated(command.isIsolated);
  process.on('message', obey);
  process.channel?.unref();
  let last: DevRaftStatus | undefined;
  const timer = setInterval(() => {
    const { term = 0, leaderId } = backend.cluster() ?? {};
    if (term === last?.term && leaderId === last.leaderId) return;
    last = { term, leaderId };
    // The callback takes the error of a closed channel, which stops the node anyway.
    process.send?.(last, () => undefined);
  }, reportIntervalMs).unref();
  return {
    stop: () => {
      clearInterval(timer);
      process.off('message', obey);
    },
  };
}
