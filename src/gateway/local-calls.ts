// Adds to the usage the calls of the HTTP and etcd APIs that end without a request to the node, such as those with a
// refused token or a bad argument, logins, and calls for the status. All other calls are counted by their requests.

import type { RemoteOrigin } from '../base/env.js';
import type { Principal } from '../server/api/caller.js';
import type { UsageMeter } from '../server/usage/meter.js';

type Connection = RemoteOrigin | undefined;

export interface EndedCall {
  /** The caller, as far as it is known. */
  readonly principal: Principal;
  readonly connection: Connection;
  readonly isWrite: boolean;
  /** A limit, its credentials or a missing right made it fail. */
  readonly isRefused: boolean;
}

export class LocalCalls {
  private readonly meter: UsageMeter;
  private readonly requestCountByConnection = new WeakMap<object, number>();

  constructor(meter: UsageMeter) {
    this.meter = meter;
  }

  /** Notes that a call has sent something to the node. */
  onRequest({ connection }: { readonly connection?: Connection }): void {
    if (connection !== undefined) this.requestCountByConnection.set(connection, this.mark(connection) + 1);
  }

  /** Call it before a handler runs, and pass the result to `onEnded`. */
  mark(connection: Connection): number {
    return (connection && this.requestCountByConnection.get(connection)) ?? 0;
  }

  /**
   * `mark` is `undefined` if no handler has run. A call that overlaps with another one's request on the same connection
   * is taken to have sent that request.
   */
  onEnded({ principal, connection, isWrite, isRefused }: EndedCall, mark: number | undefined): void {
    if (connection === undefined || (mark !== undefined && mark !== this.mark(connection))) return;
    this.meter.onLocalCall(principal, connection.address, isWrite, isRefused);
  }
}
