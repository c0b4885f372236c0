// The registry of all record kinds in a store. Code that handles every kind iterates over it, so a new kind
// cannot be missed. A record of any other kind does not belong in a store.

import type { ByteString } from '../base/bytes.js';
import { configurationRecord, type AppliedConfiguration } from './tables/configuration.js';
import { leaseRecord, type LeaseRecord } from './tables/leases.js';
import { revisionTimeRecord, type RevisionTime } from './tables/revision-times.js';
import { sessionRecord, type Session } from './tables/sessions.js';
import { accessRecord, type AccessItem } from './records/access-record.js';
import { isRecordOfKind, type RecordKind } from './records/record-kind.js';
import {
  appliedKey,
  corruptRecordError,
  decodeApplied,
  decodeLive,
  decodeGcProgress,
  decodeStaging,
  decodeTombstone,
  encodeApplied,
  encodeLive,
  encodeGcProgress,
  encodeStaging,
  encodeTombstone,
  livePrefix,
  parseHistoryKey,
  gcProgressKey,
  stagingKey,
  supersededPrefix,
  tombstonePrefix,
  versionPrefix,
  type AppliedRecord,
  type LatestKeyMeta,
  type GcProgress,
  type StagingRecord,
  type Version,
} from './records/schema.js';
import { sizeRecord, type SizeRecord } from './records/size-record.js';
import { decodeSuperseded, encodeSuperseded, type SupersededRecord } from './records/superseded.js';
import { decodeVersion, encodeVersion } from './records/version-record.js';

/** The decoded type of each kind. */
interface RecordValues {
  live: LatestKeyMeta;
  tombstone: LatestKeyMeta;
  version: Version;
  session: Session;
  revisionTime: RevisionTime;
  lease: LeaseRecord;
  configuration: AppliedConfiguration;
  access: AccessItem;
  applied: AppliedRecord;
  superseded: SupersededRecord;
  gcProgress: GcProgress;
  size: SizeRecord;
  staging: StagingRecord;
}

export const recordKinds = {
  live: {
    keyOrPrefix: livePrefix,
    snapshotRole: 'derived',
    encode: encodeLive,
    decode: (storeKey, record) => decodeLive(record, storeKey),
  },
  tombstone: {
    keyOrPrefix: tombstonePrefix,
    snapshotRole: 'derived',
    encode: encodeTombstone,
    decode: (storeKey, record) => decodeTombstone(record, storeKey),
  },
  version: {
    keyOrPrefix: versionPrefix,
    snapshotRole: 'history',
    encode: encodeVersion,
    decode: (storeKey, record) => {
      const position = parseHistoryKey(storeKey);
      if (position === undefined) throw corruptRecordError(storeKey, 'is not a history record');
      return decodeVersion(record, undefined, position.revision, position.sub);
    },
  },
  session: sessionRecord,
  revisionTime: revisionTimeRecord,
  lease: leaseRecord,
  configuration: configurationRecord,
  access: accessRecord,
  applied: {
    keyOrPrefix: appliedKey,
    snapshotRole: 'end',
    encode: encodeApplied,
    decode: (_storeKey, record) => decodeApplied(record),
  },
  superseded: {
    keyOrPrefix: supersededPrefix,
    snapshotRole: 'local',
    encode: encodeSuperseded,
    decode: decodeSuperseded,
  },
  gcProgress: {
    keyOrPrefix: gcProgressKey,
    snapshotRole: 'local',
    encode: encodeGcProgress,
    decode: (_storeKey, record) => decodeGcProgress(record),
  },
  size: sizeRecord,
  staging: {
    keyOrPrefix: stagingKey,
    snapshotRole: 'local',
    encode: encodeStaging,
    decode: (_storeKey, record) => decodeStaging(record),
  },
} satisfies { [K in keyof RecordValues]: RecordKind<RecordValues[K]> };

const allKinds: readonly RecordKind<unknown>[] = Object.values<RecordKind<unknown>>(recordKinds);

/** The kind of a record; `undefined` for one that no store should hold. */
export function findRecordKind(storeKey: ByteString): RecordKind<unknown> | undefined {
  return allKinds.find((kind) => isRecordOfKind(kind, storeKey));
}
