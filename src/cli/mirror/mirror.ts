// A cluster's keys in another cluster: first a copy as of one revision, then everything that changes after.
// How far it is stands in the target (record.ts), so it goes on exactly there whenever it was ended. Where it
// cannot be sure that nothing is missing it stops and says what to do.

import { KvorumError, type Kvorum, type RangeSelection, type WatchStatus } from '../../client/index.js';
import { takeoverRevision } from '../../server/backup/takeover.js';
import { raiseOrWarn } from '../backups/raise.js';
import { escapeKey } from '../terminal/escapes.js';
import { copySteps, isMirrored } from './copy.js';
import { Follower } from './follow.js';
import { piecesOf, type BacklogStep } from './backlog.js';
import { entriesOf, Outages, type MirrorEnv } from './outages.js';
import {
  overwriteAdvice,
  parseRecord,
  rangeText,
  recordKey,
  refusalOf,
  releasedError,
  type MirrorRecord,
} from './record.js';
import { MirrorTarget } from './target.js';

export interface MirrorOptions {
  readonly source: Kvorum;
  readonly target: Kvorum;
  /** `undefined`: all keys. */
  readonly range: RangeSelection | undefined;
  /** Copy everything anew, whatever the target holds. */
  readonly overwrite: boolean;
  /** End once the target has what the source had at the start, and leave a target that is no mirror. */
  readonly switchOver: boolean;
  /** Drawn at random. */
  readonly writer: string;
  readonly env: MirrorEnv;
  readonly signal: AbortSignal;
}

/** Where a mirror is. */
export interface MirrorProgress {
  readonly phase: MirrorRecord['phase'];
  /** Of the source: copied as of it; or the target equals it. */
  readonly revision: number;
  /** Of the target. */
  readonly targetRevision: number;
  /** Of the source: the newest that was heard of. */
  readonly sourceRevision: number;
  /** Whether that is the newest there is. */
  readonly state: WatchStatus['state'];
  /** The longest that a change took since this was asked last. */
  readonly lagMs: number;
  /** Keys that were written since this process began. */
  readonly written: number;
  readonly trouble: string | undefined;
}

export class Mirror {
  /** Set by a switch-over that could not raise the target's revision. */
  warning: string | undefined;
  private readonly options: MirrorOptions;
  private readonly outages: Outages;
  private readonly target: MirrorTarget;
  /** As the target has it; `undefined` until it is known where to go on. */
  private record: MirrorRecord | undefined;
  private follower: Follower | undefined;
  private written = 0;

  constructor(options: MirrorOptions) {
    this.options = options;
    this.outages = new Outages(options.env);
    this.target = new MirrorTarget(options.target, this.outages, options.signal);
  }

  /** `undefined`: it has not begun. */
  progress(): MirrorProgress | undefined {
    const { record, follower, written } = this;
    if (record === undefined) return undefined;
    const { phase, revision } = record;
    const { state, revision: heard } = follower?.heard ?? { state: 'catchingUp', revision };
    return {
      ...{ phase, revision, targetRevision: this.target.revision, sourceRevision: Math.max(heard, revision) },
      ...{ state, lagMs: Math.round(follower?.takeLagMs() ?? 0), written, trouble: this.outages.trouble },
    };
  }

  /** Ends with an error, or when the switch-over is done. */
  async run(): Promise<void> {
    const { switchOver } = this.options;
    const record = await this.begin();
    try {
      if (record.phase === 'copying') await this.copy(record);
      await this.follow(switchOver ? await this.newestRevision() : undefined);
    } catch (error) {
      throw await this.explained(error);
    }
    if (switchOver) await this.switchOver();
  }

  /** Raises first: once the record is gone, a repeated command cannot tell what is left to do. */
  private async switchOver(): Promise<void> {
    const { target, signal } = this.options;
    const revision = takeoverRevision((this.record as MirrorRecord).revision);
    this.warning = await this.outages.untilAnswered('target', () =>
      raiseOrWarn(target, revision, { signal }),
    );
    await this.target.release();
  }

  private async begin(): Promise<MirrorRecord> {
    const { range, overwrite, writer } = this.options;
    const value = await this.target.read();
    const found = value && parseRecord(value);
    if (found?.phase === 'released') throw releasedError(found);
    const wanted = { source: await this.sourceId(), range: rangeText(range) };
    if (value !== undefined && !overwrite) {
      const refusal = refusalOf(found, wanted);
      if (refusal !== undefined || found === undefined) throw refusal;
      await this.expectNoOtherWrites();
      this.record = { ...found, writer };
      return this.record;
    }
    if (!overwrite) await this.expectEmpty();
    const revision = await this.newestRevision();
    const record: MirrorRecord = { ...wanted, phase: 'copying', revision, through: undefined, writer };
    await this.keep([], record);
    return record;
  }

  /** Throws `IDENTITY` where a mirror would follow itself. */
  private async sourceId(): Promise<string> {
    const { source, target, signal } = this.options;
    const entry = await this.outages.untilAnswered('source', () => source.get(recordKey, { signal }));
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
        `the source is itself a mirror of the target, so each would follow the other: end that mirror with --switch-over, or delete the key ${recordKey} of the source`,
      );
    }
    return sourceId;
  }

  private async expectEmpty(): Promise<void> {
    const { target, range, signal } = this.options;
    for await (const entry of entriesOf(this.outages, 'target', target, {
      ...range,
      keysOnly: true,
      signal,
    })) {
      if (!isMirrored(entry)) continue;
      throw new KvorumError(
        'CONFLICT',
        `the target has keys of its own, such as ${escapeKey(entry.key)}: if it has taken over, it is in use and no mirror should write to it; ${overwriteAdvice}`,
      );
    }
  }

  /** Clients may have moved to the target while no mirror ran. Their writes were acknowledged. */
  private async expectNoOtherWrites(): Promise<void> {
    const { target, range, signal } = this.options;
    const { revision: recordRevision, readRevision: revision } = this.target;
    if (revision === recordRevision) return;
    const keys = entriesOf(this.outages, 'target', target, { ...range, revision, keysOnly: true, signal });
    for await (const entry of keys) {
      if (entry.modRevision <= recordRevision || !isMirrored(entry)) continue;
      throw new KvorumError(
        'CONFLICT',
        `a client has written ${escapeKey(entry.key)} in the target since the mirror stopped; if the target has taken over, release it with --switch-over --source-lost; ${overwriteAdvice}`,
      );
    }
  }

  private async newestRevision(): Promise<number> {
    const { source, signal } = this.options;
    const ask = (): ReturnType<Kvorum['getWithRevision']> => source.getWithRevision(recordKey, { signal });
    return (await this.outages.untilAnswered('source', ask)).revision;
  }

  private async copy(begun: MirrorRecord): Promise<void> {
    const { source, target, range, signal } = this.options;
    const { revision, through: after } = begun;
    const rest = { ...range, after, signal };
    // Before the first write there is nothing, and no revision to read at.
    const wanted = revision === 0 ? [] : entriesOf(this.outages, 'source', source, { ...rest, revision });
    const found = entriesOf(this.outages, 'target', target, rest);
    for await (const { writes, through } of copySteps(wanted, found)) {
      await this.keep(writes, { ...begun, through });
    }
    await this.keep([], { ...begun, phase: 'following', through: undefined });
  }

  private async follow(until: number | undefined): Promise<void> {
    const { source, range, env, signal } = this.options;
    const record = this.record as MirrorRecord;
    if (until !== undefined && record.revision >= until) return;
    const write = (step: BacklogStep): Promise<void> => this.writeStep(step);
    this.follower = new Follower({ source, range, from: record.revision, until, env, signal, write });
    await this.follower.run();
  }

  /**
   * In one transaction if it fits. Otherwise in pieces, and the record stays at the previous revision until the
   * last one: a mirror that is restarted in between writes the whole revision again.
   */
  private async writeStep({ writes, revision }: BacklogStep): Promise<void> {
    const before = this.record as MirrorRecord;
    const isStillPartial = before.partial !== undefined && before.partial > revision;
    const after = { ...before, revision, partial: isStillPartial ? before.partial : undefined };
    try {
      await this.keep(writes, after);
    } catch (error) {
      if (!KvorumError.is(error, 'TOO_LARGE')) throw error;
      const pieces = piecesOf(writes);
      for (const [at, piece] of pieces.entries()) {
        // Each piece has a record of its own, by which a retry recognises that it was written.
        const between = { ...before, partial: revision, writer: `${before.writer}/${at}` };
        await this.keep(piece, at === pieces.length - 1 ? after : between);
      }
    }
  }

  private async keep(writes: BacklogStep['writes'], record: MirrorRecord): Promise<void> {
    await this.target.write(writes, record);
    this.record = record;
    this.written += writes.length;
  }

  /** History that is gone has one of two reasons, and each its way on. */
  private async explained(error: unknown): Promise<unknown> {
    const { record, options } = this;
    if (!KvorumError.is(error, 'COMPACTED') || record === undefined) return error;
    const { clusterId = record.source } = await options.source.status();
    const refusal = refusalOf(record, { ...record, source: clusterId });
    if (refusal !== undefined) return refusal;
    return new KvorumError(
      'COMPACTED',
      `the source has compacted the changes after revision ${record.revision} (a longer history.keepMs on the source allows longer interruptions); ${overwriteAdvice}`,
      { cause: error },
    );
  }
}
