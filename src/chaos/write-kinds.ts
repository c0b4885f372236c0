// Groups the writes of the user's programs by the keys that they change, and counts the kills after each kind, so that
// the kinds take turns. No side effects.

export interface ChangedKey {
  readonly key: string;
  readonly action: 'create' | 'update' | 'delete';
}

export interface WriteKind {
  /** The groups that it belongs to, from the widest to its own. */
  readonly groups: readonly string[];
  readonly hasOneKey: boolean;
  /** A key of its latest write. */
  lastKey: string;
  lastSeenNs: number;
  /** How often a kill has waited for it in vain. */
  missCount: number;
}

export interface KillCoverage {
  readonly kindCount: number;
  /** A key of each kind that has had no kill. */
  readonly unkilledKeys: readonly string[];
  /** How many of those kinds did not come although kills have waited for them repeatedly. */
  readonly elusiveCount: number;
}

/** Keys are grouped by their first word, their first two words, and so on up to this number. */
const wordsMax = 5;
const wordLengthMax = 40;
const inspectedKeysMax = 32;
const kindsMax = 500;
const elusiveMissesMin = 3;
/** Longer than the fault that outlasts a lease of the default TTL, during which a service writes nothing. */
const recentNs = 30e9;

export class WriteKinds {
  /** The kind with the oldest latest write is first. */
  private readonly kinds = new Map<string, WriteKind>();
  /** Grows only with the kills of a run. */
  private readonly killCountByGroup = new Map<string, number>();

  /** `keys` are those of one revision. */
  onWrite(keys: readonly ChangedKey[], nowNs: number): void {
    const [first] = keys;
    if (first === undefined) return;
    const groups = groupsOf(keys.slice(0, inspectedKeysMax));
    const name = groups.at(-1) ?? '';
    const latest = { lastKey: first.key, lastSeenNs: nowNs };
    const kind = this.kinds.get(name) ?? { groups, hasOneKey: keys.length === 1, missCount: 0, ...latest };
    this.kinds.delete(name);
    this.kinds.set(name, Object.assign(kind, latest));
    for (const oldest of this.kinds.keys()) {
      if (this.kinds.size <= kindsMax) break;
      this.kinds.delete(oldest);
    }
  }

  onKill({ groups }: WriteKind): void {
    for (const group of groups) this.killCountByGroup.set(group, (this.killCountByGroup.get(group) ?? 0) + 1);
  }

  /** A kill has waited in vain for the kinds up to this rank. */
  onMiss(rank: number): void {
    for (const kind of this.kinds.values()) if (this.rank(kind) <= rank) kind.missCount += 1;
  }

  /**
   * The kind with the lowest rank is next. A kill also counts against the kinds that share a group, so `users/ada` and
   * `users/grace` do not each get a turn before `stock/`. Among equals, a single key comes before a transaction.
   */
  rank({ groups, hasOneKey }: WriteKind): number {
    return groups.reduce((sum, group) => sum + (this.killCountByGroup.get(group) ?? 0), hasOneKey ? 0 : 0.5);
  }

  hasHadKill({ groups }: WriteKind): boolean {
    return this.killCountByGroup.has(groups.at(-1) ?? '');
  }

  /** The kinds that were written since then, by rank. */
  seenSince(fromNs: number): WriteKind[] {
    return [...this.kinds.values()]
      .filter(({ lastSeenNs }) => lastSeenNs >= fromNs)
      .sort((a, b) => this.rank(a) - this.rank(b));
  }

  /** Covers the kinds that were written since then. */
  measureCoverage(fromNs: number): KillCoverage {
    const kinds = this.seenSince(fromNs);
    const unkilled = kinds.filter((kind) => !this.hasHadKill(kind));
    return {
      kindCount: kinds.length,
      unkilledKeys: unkilled.map(({ lastKey }) => lastKey),
      elusiveCount: unkilled.filter(({ missCount }) => missCount >= elusiveMissesMin).length,
    };
  }

  /** The recent kind whose turn it is. One that did not come when it was due, such as a write at startup, loses a turn. */
  next(nowNs: number): WriteKind | undefined {
    const order = (kind: WriteKind): number => this.rank(kind) + kind.missCount * wordsMax;
    return this.seenSince(nowNs - recentNs).sort((a, b) => order(a) - order(b))[0];
  }
}

function groupsOf(keys: readonly ChangedKey[]): string[] {
  const action = keys.length === 1 ? keys[0]?.action : 'transaction';
  const wordLists = keys.map(({ key }) => wordsOf(key));
  return Array.from({ length: wordsMax }, (_, depth) => {
    const prefixes = new Set(wordLists.map((words) => words.slice(0, depth + 1).join('/')));
    return `${depth} ${action} ${[...prefixes].sort().join(' ')}`;
  });
}

/** Leaves out what looks like an id: hexadecimal text, and words with digits other than a name before a number. */
function wordsOf(key: string): string[] {
  return key
    .split(/[^\p{L}\d]+/u)
    .filter((word, index) => !/^[a-f\d]*$/i.test(word) || (index === 0 && /^\D+$/.test(word)))
    .flatMap((word) => /^\D+$|^\D{3,}(?=\d+$)/.exec(word)?.[0].slice(0, wordLengthMax) ?? []);
}
