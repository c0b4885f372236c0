// Finds a client's write of a mirrored key in the target, which the mirror would overwrite or leave behind. Only the
// revisions between the mirror's own steps are read, so a target without other writers costs no request.

import { KvorumError, type RangeSelection, type WatchPosition } from '../client/index.js';
import type { Revision } from '../kv/commands.js';
import { MirroredKeys, type MirroredKeysOptions } from './mirrored-keys.js';
import { recordKey } from './record.js';

/** The revisions of the target between two that are known to be harmless. */
interface Gap {
  readonly after: Revision;
  before: Revision;
}

type TargetWritesOptions = MirroredKeysOptions & { readonly range: RangeSelection | undefined };

/** Beyond this many, the last gap grows to include the steps in it. */
const gapsMax = 32;

export class TargetWrites {
  private readonly options: TargetWritesOptions;
  private readonly gaps: Gap[] = [];

  constructor(options: TargetWritesOptions) {
    this.options = options;
  }

  /** Call it for each step, with the revision of the one before. */
  noteStep(after: Revision, before: Revision): void {
    if (before <= after + 1) return;
    const last = this.gaps[gapsMax - 1];
    if (last === undefined) this.gaps.push({ after, before });
    else last.before = before;
  }

  /** Returns a key that a client has put in one of the gaps since the previous call. Locks do not count. */
  async find(): Promise<Uint8Array | undefined> {
    const keys = await Promise.all(
      this.gaps.splice(0).map((gap) =>
        this.options.retrier
          .retry('target', () => this.findIn(gap))
          .catch((error: unknown) => {
            if (!KvorumError.is(error, 'COMPACTED')) throw error;
            return undefined;
          }),
      ),
    );
    return keys.find((key) => key !== undefined);
  }

  private async findIn({ after, before }: Gap): Promise<Uint8Array | undefined> {
    const { target, range, signal } = this.options;
    let stepRevision = 0;
    // Most gaps have no change in the range, which the first event shows.
    for (let position: Revision | WatchPosition = after, limit = 1; ; limit = 100) {
      const page = await target.changesSince(position, { ...range, limit, signal });
      const puts = page.events.flatMap(({ entry, revision }) => (revision < before && entry) || []);
      for await (const { entry } of new MirroredKeys(this.options).scan('target', puts)) {
        if (entry.modRevision === stepRevision) continue;
        // Each step also writes the record.
        stepRevision = (await target.get(recordKey, { revision: entry.modRevision, signal }))?.modRevision ?? 0;
        if (entry.modRevision !== stepRevision) return entry.key;
      }
      if (!page.more || page.position.revision >= before) return undefined;
      ({ position } = page);
    }
  }
}
