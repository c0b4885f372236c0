// Groups watchers that have the same ranges and options, so that changes are matched once per group. The
// memory used by their ranges is bounded.

import { KvorumError } from '../../base/errors.js';
import type { KeyRecord } from '../../kv/commands.js';
import type { Version } from '../../kv/records/schema.js';
import type { Revisions } from '../../kv/state-machine.js';
import type { WatchRequest } from '../../wire/clients/watches.js';
import { Bundle, type Telling } from './bundle.js';
import { normalized, RangeIndex } from './range-index.js';
import type { Audience, Watcher } from './watcher.js';

/** The total size of all group names, which contain their ranges. */
const nameBytesMax = 64 * 1_048_576;
/** Up to this many groups are matched by linear search. More use the range index. */
const fewAudiences = 8;
/** Groups that receive the same changes share their payloads, if there are at most this many changes. */
const sharedChangesMax = 16;

export class Audiences {
  private readonly index: RangeIndex<Audience>;
  private readonly byName = new Map<string, Audience>();
  private nameBytes = 0;

  /** `seed` seeds the range index. */
  constructor(seed: number) {
    this.index = new RangeIndex(seed);
  }

  /**
   * Finds or creates the request's group. Throws `INVALID_ARGUMENT` if all ranges are empty, and `OVERLOADED`
   * if the memory limit for ranges is reached.
   */
  of(request: WatchRequest): Audience {
    const { only, keysOnly, previous } = request;
    const ranges = normalized(request.ranges);
    if (ranges.length === 0) throw new KvorumError('INVALID_ARGUMENT', 'a watch needs a non-empty key range');
    const name = JSON.stringify([only, keysOnly, previous, ranges]);
    const known = this.byName.get(name);
    if (known !== undefined) return known;
    if (this.nameBytes + name.length > nameBytesMax) {
      throw new KvorumError(
        'OVERLOADED',
        `watch ranges on this node have reached the limit of ${nameBytesMax} bytes; try another node, or use shorter range keys`,
      );
    }
    const audience = { name, ranges, only, keysOnly, previous, watchers: new Set<Watcher>(), gathered: [] };
    this.nameBytes += name.length;
    this.byName.set(name, audience);
    for (const range of ranges) this.index.add(range, audience);
    return audience;
  }

  /** Removes the watcher, and its group if that becomes empty. */
  remove(watcher: Watcher): void {
    const { audience } = watcher;
    audience.watchers.delete(watcher);
    if (audience.watchers.size > 0) return;
    this.nameBytes -= audience.name.length;
    this.byName.delete(audience.name);
    for (const range of audience.ranges) this.index.remove(range, audience);
  }

  /**
   * Yields each group that has matching changes, with those changes. If `wanted` is given, yields only those
   * groups, in that order.
   */
  *gather(
    { versions, through }: Revisions,
    wanted: ReadonlySet<Audience> | undefined,
    previousOf: (version: Version) => KeyRecord | undefined,
  ): Generator<readonly [Audience, Bundle]> {
    const shared = new Map<string, Bundle>();
    for (const audience of this.reached(versions, wanted)) {
      const { gathered } = audience;
      audience.gathered = [];
      if (gathered.length === 0) continue;
      const name = gathered.length > sharedChangesMax ? undefined : nameOf(gathered, audience);
      let bundle = name === undefined ? undefined : shared.get(name);
      if (bundle === undefined) {
        bundle = new Bundle(gathered, through, audience, previousOf);
        if (name !== undefined) shared.set(name, bundle);
      }
      yield [audience, bundle];
    }
  }

  private reached(
    versions: readonly Version[],
    wanted: ReadonlySet<Audience> | undefined,
  ): Iterable<Audience> {
    if (wanted !== undefined && wanted.size <= fewAudiences) {
      for (const audience of wanted) audience.gathered = versions.filter((of) => isFor(audience, of));
      return wanted;
    }
    const reached = new Set<Audience>();
    for (const version of versions) {
      this.index.visitAt(version.key, (audience) => {
        if (!isOfKind(audience, version) || wanted?.has(audience) === false) return;
        reached.add(audience);
        audience.gathered.push(version);
      });
    }
    return wanted ?? reached;
  }
}

function isFor(audience: Audience, version: Version): boolean {
  const { key } = version;
  const isOwn = audience.ranges.some(({ start, end }) => key >= start && (end === undefined || key < end));
  return isOwn && isOfKind(audience, version);
}

function isOfKind({ only }: Audience, { deleted }: Version): boolean {
  return only === 'all' || deleted === (only === 'deletes');
}

/** A key for sharing payloads: the delivery options and the history positions of the changes. */
function nameOf(versions: readonly Version[], { keysOnly, previous }: Telling): string {
  const places = versions.map(({ modRevision, sub }) => `${modRevision}.${sub}`);
  return `${keysOnly} ${previous} ${places.join()}`;
}
