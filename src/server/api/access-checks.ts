// What the request services need from access control, which is implemented in server/access. The dispatcher
// has already authorized each request that the services see, so these checks cover only what can change
// afterwards.

import type { ClientCommand, CommandResult } from '../../kv/commands.js';
import type { Lease } from '../../kv/tables/leases.js';
import type { ExplainAccessRequest, ListAccessRequest, WhoamiRequest } from '../../wire/clients/requests.js';
import type { AccessExplanation, AccessPage, IdentityResponse } from '../../wire/clients/responses.js';
import type { Caller, Principal } from './caller.js';
import type { RequestFrame } from './dispatcher.js';

export type AccessQuery = ListAccessRequest | ExplainAccessRequest | WhoamiRequest;
export type AccessQueryResponse = AccessPage | AccessExplanation | IdentityResponse;

export interface AccessChecks {
  /** Rises whenever a right may have been taken away. */
  readonly accessRevision: number;
  /** Whether a request that was allowed earlier is still allowed. */
  isAllowed(caller: Caller, frame: RequestFrame): boolean;
  /** Authorizes a request as if it had just arrived, and then serves it or responds with an error. */
  request(caller: Caller, frame: RequestFrame): void;
  /** Called on the leader when the state machine has run a write. */
  onWriteApplied(caller: Caller, command: ClientCommand, result: CommandResult): void;
  /** Whether the principal may see a lease in a list, or see its keys. */
  maySeeLease(principal: Principal, lease: Lease, what: 'lease' | 'keys'): boolean;
  query(frame: AccessQuery, principal: Principal): AccessQueryResponse;
}
