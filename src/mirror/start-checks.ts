// The checks of the two clusters that a mirror makes before its first write.

import { escapeKey } from '../base/escapes.js';
import { KvorumError, type RangeSelection } from '../client/index.js';
import { MirroredKeys, type MirroredKeysOptions } from './mirrored-keys.js';
import { scanWithRetries } from './outages.js';
import { overwriteAdvice, parseRecord, recordKey } from './record.js';
import type { MirrorTarget } from './target.js';

type StartCheckOptions = MirroredKeysOptions & { readonly range: RangeSelection | undefined };

export class StartChecks {
  private readonly options: StartCheckOptions;
  private readonly keys: MirroredKeys;

  constructor(options: StartCheckOptions) {
    this.options = options;
    this.keys = new MirroredKeys(options);
  }

  /** The source's cluster ID. Throws `IDENTITY` if the mirror would follow itself, directly or in a cycle. */
  async readSourceClusterId(): Promise<string> {
    const { source, target, signal } = this.options;
    const entry = await this.options.retrier.retry('source', () => source.get(recordKey, { signal }));
    const [{ clusterId: sourceId = '' }, { clusterId: targetId = '' }] = [
      await source.status({ signal }),
      await target.status({ signal }),
    ];
    if (sourceId === targetId) {
      throw new KvorumError('IDENTITY', `the source and the target are the same cluster, ${sourceId}`);
    }
    const ofSource = entry && parseRecord(entry.value);
    if (ofSource?.source === targetId && ofSource.phase !== 'released') {
      throw new KvorumError(
        'IDENTITY',
        `the source is itself a mirror of the target, which would create a replication loop: end that mirror with --switch-over, or delete the key ${recordKey} of the source`,
      );
    }
    return sourceId;
  }

  async checkTargetEmpty(hasTakenOver: boolean): Promise<void> {
    const advice = hasTakenOver
      ? 'it has been switched over or restored, so its keys may be newer than those of the source; to discard them, give both --overwrite and --accept-data-loss'
      : `do not mirror into a cluster that clients write to; ${overwriteAdvice}`;
    const { target, range, signal } = this.options;
    const keys = scanWithRetries(this.options.retrier, 'target', target, { ...range, keysOnly: true, signal });
    for await (const { entry } of this.keys.scan('target', keys)) {
      throw new KvorumError('CONFLICT', `the target is not empty (it contains ${escapeKey(entry.key)}): ${advice}`);
    }
  }

  /**
   * Throws `CONFLICT` if a client has written a mirrored key in the target since the mirror stopped. Clients
   * may have switched to the target meanwhile, and resuming could overwrite their acknowledged writes.
   */
  async checkNoOtherWrites(read: Pick<MirrorTarget, 'recordModRevision' | 'lastReadRevision'>): Promise<void> {
    const { target, range, signal } = this.options;
    const { recordModRevision: recordRevision, lastReadRevision: revision } = read;
    if (revision === recordRevision) return;
    const keys = scanWithRetries(this.options.retrier, 'target', target, {
      ...range,
      revision,
      keysOnly: true,
      signal,
    });
    for await (const { entry } of this.keys.scan('target', keys)) {
      if (entry.modRevision <= recordRevision) continue;
      throw clientWriteError(`${escapeKey(entry.key)} in the target since the mirror stopped`);
    }
  }
}

export function clientWriteError(what: string): KvorumError {
  return new KvorumError(
    'CONFLICT',
    `a client has written ${what}; if clients now use the target, end the mirroring with --switch-over --source-lost; ${overwriteAdvice}`,
  );
}
