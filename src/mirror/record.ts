// Defines the mirror record, a key in the target that identifies the source and stores the mirror's progress.
// The record is written in the same transaction as the mirrored keys, so its history maps each target
// revision to a source revision.

import { KvorumError, type RangeSelection } from '../client/index.js';
import { tryDecodeUtf8, bytesToJson } from '../base/escapes.js';

/** The key of the mirror record. It is an ordinary key, but it is never mirrored. */
export const recordKey = 'kvorum/mirror';

/** The mirrored range as stored in the record. `{}` means all keys. */
export type EncodedRange = Readonly<Record<string, string>>;

export interface MirrorRecord {
  /** The source's cluster ID. */
  readonly source: string;
  readonly range: EncodedRange;
  /** `released`: the target has taken over from a lost source, and no mirror may write to it. */
  readonly phase: 'copying' | 'following' | 'released';
  /** The source revision that is being copied, or that the target matches. */
  readonly revision: number;
  /** While copying: the last key copied, or `undefined` at the start. */
  readonly through: Uint8Array | undefined;
  /** A random ID per process, so that two mirrors never write identical records. */
  readonly writer: string;
  /**
   * If set, the target also holds part of this later source revision, which was too large for one
   * transaction.
   */
  readonly partial?: number | undefined;
  /** No mirrored key expires, so a mirror that resumes need not search for such keys. */
  readonly permanentOnly?: true | undefined;
  /** A client has written a mirrored key in the target, before the step that stored this record. */
  readonly hasClientWrites?: true | undefined;
  /** In the `released` phase, the revision to which the target must be raised. */
  readonly raiseTo?: number | undefined;
}

export function encodeRange(range: RangeSelection = {}): EncodedRange {
  const fields = (['prefix', 'start', 'end'] as const).flatMap((name) => {
    const bound = range[name];
    if (bound === undefined) return [];
    const bytes = typeof bound === 'string' ? Buffer.from(bound) : bound;
    return Object.entries(bytesToJson(name, new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength)));
  });
  return Object.fromEntries(fields);
}

export function decodeRange(range: EncodedRange): RangeSelection {
  const fields = (['prefix', 'start', 'end'] as const).flatMap((name) => {
    const base64 = range[`${name}Base64`];
    const bound = base64 === undefined ? range[name] : Buffer.from(base64, 'base64');
    return bound === undefined ? [] : [[name, bound] as const];
  });
  return Object.fromEntries(fields);
}

export function encodeRecord({ through, ...facts }: MirrorRecord): Uint8Array {
  const position = through === undefined ? {} : bytesToJson('through', through);
  return Buffer.from(JSON.stringify({ ...facts, ...position }));
}

/** Returns `undefined` if the value is not a mirror record. */
export function parseRecord(value: Uint8Array): MirrorRecord | undefined {
  let fields: Partial<Record<string, unknown>>;
  try {
    fields = { ...(JSON.parse(tryDecodeUtf8(value) ?? '') as object) };
  } catch {
    return undefined;
  }
  const { source, range, phase, revision, writer, partial, raiseTo, permanentOnly, hasClientWrites } = fields;
  const isRecord =
    typeof source === 'string' &&
    typeof range === 'object' &&
    (phase === 'copying' || phase === 'following' || phase === 'released') &&
    typeof revision === 'number' &&
    typeof writer === 'string';
  if (!isRecord) return undefined;
  return {
    source,
    range: range as EncodedRange,
    phase,
    revision,
    through: parseLastCopiedKey(fields),
    writer,
    ...(typeof partial === 'number' ? { partial } : {}),
    ...(permanentOnly === true ? { permanentOnly } : {}),
    ...(hasClientWrites === true ? { hasClientWrites } : {}),
    ...(typeof raiseTo === 'number' ? { raiseTo } : {}),
  };
}

function parseLastCopiedKey({ through, throughBase64 }: Partial<Record<string, unknown>>): Uint8Array | undefined {
  if (typeof throughBase64 === 'string') return Buffer.from(throughBase64, 'base64');
  return typeof through === 'string' ? Buffer.from(through) : undefined;
}

/** Appended to every error that prevents a mirror from resuming. */
export const overwriteAdvice =
  "--overwrite copies everything again, and deletes the target's keys that the source does not have";

/**
 * The error for a target that has taken over. `--overwrite` does not bypass it, because a service file may
 * always pass that flag.
 */
export function targetTookOverError({ source, revision }: MirrorRecord): KvorumError {
  return new KvorumError(
    'CONFLICT',
    `the target rejects mirroring because it was switched over from cluster ${source} at source revision ${revision}; to discard the target's data and mirror again, delete the key ${recordKey} in the target and use --overwrite`,
  );
}

/** The error that prevents resuming from the record, or `undefined` if there is none. */
export function findResumeError(
  record: MirrorRecord | undefined,
  wanted: Pick<MirrorRecord, 'source' | 'range'>,
): KvorumError | undefined {
  if (record === undefined) {
    return new KvorumError(
      'CONFLICT',
      `the key ${recordKey} of the target is not a valid mirror record; ${overwriteAdvice}`,
    );
  }
  if (record.source !== wanted.source) {
    return new KvorumError(
      'IDENTITY',
      `the target is a mirror of cluster ${record.source}, but the source is cluster ${wanted.source}: it is a different cluster, or was restored from a backup; ${overwriteAdvice}`,
    );
  }
  const [before, now] = [JSON.stringify(record.range), JSON.stringify(wanted.range)];
  if (before === now) return undefined;
  return new KvorumError(
    'CONFLICT',
    `the target is a mirror of the range ${before}, not of ${now} (an empty object means all keys); use the same range, or a different target; ${overwriteAdvice}`,
  );
}
