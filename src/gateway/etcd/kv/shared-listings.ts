// Gives the Range calls that have shared a scan the same response object, which gRPC then encodes once. The response is
// attached to the scan's first record, so it ends with that scan's callers.

import { createObjectCache } from '../../../base/sharing.js';
import type { KeyRecord } from '../../../kv/commands.js';
import type { Header } from '../context.js';
import { buildRangeResponse, type RangeRequest, type RangeResponse, type RangeResult } from './range.js';

const sharedRecordsMin = 128;

interface Listing {
  readonly records: readonly KeyRecord[];
  /** Everything else in which two responses of one node can differ. */
  readonly fields: string;
  readonly response: RangeResponse;
}

const getFirstListing = createObjectCache<KeyRecord, Listing>();

/** Like `buildRangeResponse`, but the result must not be changed. */
export function buildSharedRangeResponse(header: Header, request: RangeRequest, result: RangeResult): RangeResponse {
  const { records, more, count } = result;
  const build = (): RangeResponse => buildRangeResponse(header, request, result);
  if (records[0] === undefined || records.length < sharedRecordsMin) return build();
  const fields = [header.revision, header.raft_term, request.keys_only, more, count, records.length].join();
  const first = getFirstListing(records[0], () => ({ records, fields, response: build() }));
  const isSame = first.fields === fields && records.every((record, at) => record === first.records[at]);
  return isSame ? first.response : build();
}
