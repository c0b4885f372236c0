// Lets a plain collection's put delete a second key in the same request. That key vouches for the collection's indexes
// (`collections/indexes/registry.ts`). The option is not part of the public API.

import type { ByteString } from '../../base/bytes.js';
import type { PutOperation, TransactionOperation } from '../../kv/commands.js';
import type { TransactionResponse, WriteResponse } from '../../wire/clients/responses.js';

export interface CompanionDelete {
  readonly key: ByteString;
  /** A promise while the client does not know yet whether it may delete the key. */
  readonly isAllowed: true | Promise<boolean>;
  /** Called if the cluster refuses the pair for lack of a right or of a format level. The put is then sent alone. */
  onRefused(): void;
}

/** The transaction that is sent. Traces show its put instead. */
export interface PutWithCompanion extends TransactionOperation {
  readonly put: PutOperation;
}

export const companionDelete = Symbol('kvorum.companionDelete');

export interface WithCompanion {
  readonly [companionDelete]?: CompanionDelete | undefined;
}

export function companionOf(options: object): CompanionDelete | undefined {
  return (options as WithCompanion)[companionDelete];
}

/** Carries the option over to the validated copy of `given`, which has only the public options. */
export function keepCompanion<Options extends object>(checked: Options, given: object): Options {
  const companion = companionOf(given);
  return companion === undefined ? checked : { ...checked, [companionDelete]: companion };
}

/** The response that a put would have had, from that of a transaction whose failure branch reads the put's key. */
export function toPutResponse({ requestId, revision, path, results }: TransactionResponse): WriteResponse {
  const succeeded = path.charCodeAt(0) === 1;
  const current = succeeded ? undefined : results[0]?.records[0];
  return {
    kind: 'written',
    requestId,
    code: succeeded ? 'OK' : 'CONFLICT',
    revision,
    count: Number(succeeded),
    current,
  };
}
