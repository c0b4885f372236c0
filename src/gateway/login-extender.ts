// Replicates the extensions of the etcd logins that are in use on this node (server/access/login-activity.ts).

import type { LoginExtension } from '../kv/access/model.js';
import type { Backend } from './backend.js';
import { gatewayPrincipal } from './context.js';

/** Extensions per command, so that no command delays other writes for long. */
const batchSize = 500;

export class LoginExtender {
  private readonly backend: Backend;
  private isWriting = false;

  constructor(backend: Backend) {
    this.backend = backend;
  }

  /** May be called inside the node. Extensions that are dropped here, or fail, are reported as due again. */
  extend(extensions: readonly LoginExtension[]): void {
    if (this.isWriting) return;
    this.isWriting = true;
    const finish = (): void => void (this.isWriting = false);
    this.backend.env.timers.defer(() => void this.write(extensions).then(finish, finish));
  }

  private async write(extensions: readonly LoginExtension[]): Promise<void> {
    const call = { principal: gatewayPrincipal };
    for (let at = 0; at < extensions.length; at += batchSize) {
      const operation = { kind: 'changeAccess', changes: extensions.slice(at, at + batchSize) } as const;
      await this.backend.execute({ kind: 'write', operation }, call);
    }
    // Until this node has applied the extensions, they would be due again.
    await this.backend.readIndex(call);
  }
}
