// What a mirror keeps in its target: of which cluster it is, and how far. It is written in the transaction of
// every step, so it is true at each revision of the target, and its history tells which revision of the
// source each of them equals.

import { KvorumError, type RangeSelection } from '../../client/index.js';
import { decodeText } from '../terminal/escapes.js';
import { bytesToJson } from '../terminal/output.js';

/** An ordinary key, which no mirror copies. */
export const recordKey = 'kvorum/mirror';

/** Which keys are mirrored, as it stands in the record; `{}`: all. */
export type RangeText = Readonly<Record<string, string>>;

export interface MirrorRecord {
  /** The id of the cluster that is copied. */
  readonly source: string;
  readonly range: RangeText;
  /** `released`: the target has taken over from a lost source, and no mirror may write to it. */
  readonly phase: 'copying' | 'following' | 'released';
  /** Of the source: as of which keys are copied; or which the target equals. */
  readonly revision: number;
  /** While copying: all keys up to this one are there; `undefined`: none is. */
  readonly through: Uint8Array | undefined;
  /** Drawn by each process: two never write the same record. */
  readonly writer: string;
  /** The target also holds a part of this later revision, which is too large for one transaction. */
  readonly partial?: number | undefined;
  /** Once released: the revision that the target is raised to. */
  readonly raiseTo?: number | undefined;
}

export function rangeText(range: RangeSelection = {}): RangeText {
  const fields = (['prefix', 'start', 'end'] as const).flatMap((name) => {
    const bound = range[name];
    if (bound === undefined) return [];
    const bytes = typeof bound === 'string' ? Buffer.from(bound) : bound;
    return Object.entries(
      bytesToJson(name, new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength)),
    );
  });
  return Object.fromEntries(fields);
}

export function encodeRecord({ through, ...facts }: MirrorRecord): Uint8Array {
  const place = through === undefined ? {} : bytesToJson('through', through);
  return Buffer.from(JSON.stringify({ ...facts, ...place }));
}

/** `undefined`: no mirror has written this. */
export function parseRecord(value: Uint8Array): MirrorRecord | undefined {
  let fields: Partial<Record<string, unknown>>;
  try {
    fields = { ...(JSON.parse(decodeText(value) ?? '') as object) };
  } catch {
    return undefined;
  }
  const { source, range, phase, revision, writer, partial, raiseTo } = fields;
  const isRecord =
    typeof source === 'string' &&
    typeof range === 'object' &&
    (phase === 'copying' || phase === 'following' || phase === 'released') &&
    typeof revision === 'number' &&
    typeof writer === 'string';
  if (!isRecord) return undefined;
  return {
    ...{ source, range: range as RangeText, phase, revision, through: throughOf(fields), writer },
    ...(typeof partial === 'number' ? { partial } : {}),
    ...(typeof raiseTo === 'number' ? { raiseTo } : {}),
  };
}

function throughOf({ through, throughBase64 }: Partial<Record<string, unknown>>): Uint8Array | undefined {
  if (typeof throughBase64 === 'string') return Buffer.from(throughBase64, 'base64');
  return typeof through === 'string' ? Buffer.from(through) : undefined;
}

/** What ends every refusal to go on by itself. */
export const overwriteAdvice =
  "--overwrite copies everything again, and deletes the target's keys that the source does not have";

/** Refuses a target that has taken over. `--overwrite` is not enough: it may stand in a service file. */
export function releasedError({ source, revision }: MirrorRecord): KvorumError {
  return new KvorumError(
    'CONFLICT',
    `the target took over from cluster ${source} at its revision ${revision}, and no mirror may write to it; to discard its data and mirror to it again, delete its key ${recordKey} and use --overwrite`,
  );
}

/** Why a mirror cannot go on from the record; `undefined`: it can. */
export function refusalOf(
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
    `the target is a mirror of the range ${before} ({} means all keys), not of ${now}; give that range, or another target; ${overwriteAdvice}`,
  );
}
