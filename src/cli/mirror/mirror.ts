// A cluster's keys in another cluster: first a copy as of one revision, then everything that changes after.
// How far it is stands in the target (record.ts), so it goes on exactly there whenever it was ended. Where it
// cannot be sure that nothing is missing it stops and says what to do.

import { KvorumError, type Kvorum, type RangeSelection, type WatchStatus } from '../../client/index.js';
import { escapeKey } from '../terminal/escapes.js';
import { copySteps, isMirrored } from './copy.js';
import { Follower } from './follow.js';
import type { BacklogStep } from './backlog.js';
import { entriesOf, Outages, type MirrorEnv } from './outages.js';
import {
  overwriteAdvice,
  parseRecord,
  rangeText,
  recordKey,
  refusalOf,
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
    if (switchOver) await this.target.release();
  }

  private async begin(): Promise<MirrorRecord> {
    const { range, overwrite, writer } = this.options;
    const value = await this.target.read();
    const wanted = { source: await this.sourceId(), range: rangeText(range) };
    if (value !== undefined && !overwrite) {
      const record = parseRecord(value);
      const refusal = refusalOf(record, wanted);
      if (refusal !== undefined || record === undefined) throw refusal;
      this.record = { ...record, writer };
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
      throw new KvorumError('IDENTITY', `source and target are one cluster, ${sourceId}`);
    }
    if (entry !== undefined && parseRecord(entry.value)?.source === targetId) {
      const fact = 'the source is itself a mirror of the target, and each would follow the other';
      const advice = `end that mirror with --switch-over, or delete the key ${recordKey} of the source`;
      throw new KvorumError('IDENTITY', `${fact}: ${advice}`);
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
      const fact = `the target has keys of its own, such as ${escapeKey(entry.key)}`;
      const warning = 'if it was switched over to, it is in use and no mirror should write to it';
      throw new KvorumError('CONFLICT', `${fact}: ${warning}; ${overwriteAdvice}`);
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
    const write = ({ writes, revision }: BacklogStep): Promise<void> =>
      this.keep(writes, { ...record, revision }).catch((error: unknown) => {
        throw tooLarge(error, writes.length, revision);
      });
    this.follower = new Follower({ source, range, from: record.revision, until, env, signal, write });
    await this.follower.run();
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
    const fact = `the source does not remember any more what changed after revision ${record.revision}`;
    const advice = 'a longer history.keepMs there gives more time';
    return new KvorumError('COMPACTED', `${fact} (${advice}); ${overwriteAdvice}`, { cause: error });
  }
}

function tooLarge(error: unknown, keys: number, revision: number): unknown {
  if (!KvorumError.is(error, 'TOO_LARGE')) return error;
  const fact = `revision ${revision} of the source changed ${keys} keys at once, more than a mirror can`;
  return new KvorumError('TOO_LARGE', `${fact}: ${error.message}; ${overwriteAdvice}`, { cause: error });
}
