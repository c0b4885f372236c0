// Reads backups from one node without a pause, so that its garbage collector is blocked for as long as the node allows.

import type { KvorumClient } from '../../src/client/index.js';

export class RepeatedBackups {
  private readonly controller = new AbortController();
  private count = 0;
  private bytes = 0;
  private error: unknown;

  constructor(client: KvorumClient) {
    this.run(client).catch((error: unknown) => (this.error = error));
  }

  /** Prints what was read, and returns the faults. */
  evaluate(): string[] {
    console.log(`${this.count} backups were read, with ${Math.round(this.bytes / 1_048_576)} MiB`);
    if (this.error instanceof Error) return [`a backup failed: ${this.error.message}`];
    return this.count === 0 ? ['no backup completed'] : [];
  }

  stop(): void {
    this.controller.abort();
  }

  private async run(client: KvorumClient): Promise<never> {
    for (; ; this.count++) {
      const backup = await client.backup({ from: 'n1', signal: this.controller.signal });
      for await (const chunk of backup) this.bytes += chunk.length;
    }
  }
}
