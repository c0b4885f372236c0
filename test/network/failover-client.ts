// A client of the HTTP or etcd API that follows the guides: it tries the next node after an error or 3 s of silence.

import type { TestLeaf } from '../certificates/helpers.js';
import { aWhile } from '../waiting.js';
import { openConnection, type ApiConnection, type GatewayApi } from './apis.js';
import { addressOf } from './cluster.js';
import { nodeIds, type NodeId } from './hosts.js';

export interface FailoverOptions {
  readonly api: GatewayApi;
  readonly user: TestLeaf;
  readonly firstNode: NodeId;
  /** Reconnects to `firstNode` instead of the next one. */
  readonly isPinned?: boolean;
  /** Waits until the node responds or ends the call. */
  readonly hasNoTimeout?: boolean;
}

const responseTimeoutMs = 3_000;
const retryDelayMs = 200;

export class FailoverClient {
  /** Why each failed attempt failed. */
  readonly errors: string[] = [];
  private readonly options: FailoverOptions;
  private connection: ApiConnection | undefined;

  constructor(options: FailoverOptions) {
    this.options = options;
  }

  /** Repeats the call until it succeeds. */
  async call<T>(attempt: (connection: ApiConnection) => Promise<T>): Promise<T> {
    const { api, user, firstNode, isPinned = false, hasNoTimeout = false } = this.options;
    for (;;) {
      const node = nodeIds[
        (nodeIds.indexOf(firstNode) + (isPinned ? 0 : this.errors.length)) % nodeIds.length
      ] as NodeId;
      this.connection ??= openConnection(api, addressOf(node), user);
      try {
        const response = attempt(this.connection);
        return await (hasNoTimeout ? response : Promise.race([response, timeOut()]));
      } catch (error) {
        this.errors.push(`${node}: ${(error as Error).message}`);
        this.connection.close();
        this.connection = undefined;
        await aWhile(retryDelayMs);
      }
    }
  }
}

async function timeOut(): Promise<never> {
  await aWhile(responseTimeoutMs);
  throw new Error('no response');
}
