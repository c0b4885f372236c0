// The one place where protocol adapters are mounted on a node's port.

import type { NodeParts } from '../server/server.js';
import type { Backend } from './backend.js';

export interface MountedAdapter {
  /** Called after the node has stopped and the backend has failed its pending calls, before the port closes. */
  stop(): void | Promise<void>;
}

/**
 * Called before the node listens. An adapter attaches itself to `parts.listeners.network`, and reaches the store
 * only through `backend`.
 */
export function mountAdapters(_backend: Backend, _parts: NodeParts): MountedAdapter[] {
  const adapters: MountedAdapter[] = [];
  return adapters;
}
