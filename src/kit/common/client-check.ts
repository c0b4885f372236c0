// Validates the client that every entry function of the kit takes first.

import type { Kvorum } from '../../client/index.js';
import { describeArgument, invalid } from '../../client/internal.js';

export function checkClient(kv: Kvorum, call: string): Kvorum {
  if (typeof (kv as Partial<Kvorum> | null | undefined)?.clock?.nowMs === 'function') return kv;
  throw invalid(
    `${call} takes a client, from await connect(), as its first argument, not ${describeArgument(kv)}`,
  );
}
