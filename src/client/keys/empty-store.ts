// Implements reads at revision 0, which a store reports before its first write. On the wire, 0 means the latest
// revision, so the client discards what the node has found. The request is still sent, so that its errors apply.

import { KvorumError } from '../../base/errors.js';
import type { EngineResult } from '../engine/requests.js';

export function asOfEmptyStore<Result extends EngineResult>(response: Result | KvorumError): Result | KvorumError {
  if (response instanceof KvorumError) return response;
  if ('results' in response)
    return { ...response, revision: 0, results: response.results.map((one) => ({ ...one, records: [] })) };
  if ('records' in response) return { ...response, revision: 0, records: [], more: false };
  if ('count' in response) return { ...response, revision: 0, count: 0 };
  return { ...response, revision: 0, record: undefined };
}
