// Reads the audit log of a cluster at the level `all`, which has a record for each request and each refusal.

import { readFileSync } from 'node:fs';
import type { KvorumClient } from '../../../src/client/index.js';
import { until } from '../../waiting.js';

export interface AuditRecord {
  readonly outcome: 'allowed' | 'applied' | 'denied';
  readonly operation: string;
  readonly user?: string;
  readonly principal?: string;
  readonly code?: string;
  readonly ranges?: readonly { readonly key?: string }[];
}

/** Every user may read these keys. A read of one marks a position in the log. */
export const markerPrefix = 'markers/';
/** The user that prepares and checks data. Its requests are left out. */
export const setupUser = 'setup';

/** A client whose background work has sent no request for this many round trips has ended that work. */
const quietRoundTrips = 4;

export class AuditReader {
  private readonly path: string;
  private offset = 0;
  private markerCount = 0;

  constructor(path: string) {
    this.path = path;
  }

  /** Returns the new records, once the `clients` have ended the requests that they send in the background. */
  async read(clients: readonly KvorumClient[]): Promise<AuditRecord[]> {
    const records: AuditRecord[] = [];
    for (;;) {
      const more = (await this.readThrough(await Promise.all(clients.map((kv) => this.mark(kv))))).filter(isCompared);
      if (more.length === 0) return records;
      for (const record of more) records.push(record);
    }
  }

  private async mark(kv: KvorumClient): Promise<string> {
    for (let trip = 1; trip < quietRoundTrips; trip++) await kv.get(markerPrefix);
    const marker = `${markerPrefix}${this.markerCount++}`;
    await kv.get(marker);
    return `"${marker}"`;
  }

  private async readThrough(markers: readonly string[]): Promise<AuditRecord[]> {
    const lines = await until(() => {
      const bytes = readFileSync(this.path);
      const complete = bytes.subarray(this.offset, bytes.lastIndexOf('\n') + 1);
      return markers.every((marker) => complete.includes(marker)) && complete;
    }, 'the markers in the audit log');
    this.offset += lines.length;
    return String(lines)
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line) as AuditRecord);
  }
}

/** The number of renewals and of a node's own requests depends on how long a step takes. */
function isCompared({ user, principal = '', operation, outcome, ranges }: AuditRecord): boolean {
  if (user === setupUser || ranges?.[0]?.key?.startsWith(markerPrefix) === true) return false;
  return outcome === 'denied' || !(/keep/i.test(operation) || principal.startsWith('kvorum://system/'));
}
