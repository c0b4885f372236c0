// The internal entry point of the client: all that the kit and the gateway use beyond the public API of
// `client/index.ts`. The package does not export it.

export { isAborted, cancelOnAbort, abortReason, stopListening, submitAbortable } from './calls/abort-signals.js';
export { readNodeWallMs } from './access/access.js';
export { hasReadRights } from './access/read-rights.js';
export {
  copyOptions,
  describeArgument,
  checkBooleanOption,
  invalidArgumentError,
  isArray,
  checkKey,
  checkLockName,
  checkRange,
  checkSignal,
  checkTimeout,
  checkTtl,
} from './arguments.js';
export { formatKey } from './calls/call-errors.js';
export { checkArgumentCount, rejectExtraArguments } from './calls/extra-arguments.js';
export { keepFences, withoutFences } from './calls/fences.js';
export { createValueFormat } from './collections/arguments.js';
export { decodeMsgpack } from './collections/msgpack-codec.js';
export { hasVersionMarker } from './keys/version-header.js';
export type { Connection } from './engine/connection.js';
export { ClientEngine, type RequestSubmitter } from './engine/engine.js';
export type { ClientNetwork, ClientNetworkHandler, LinkId } from './engine/env.js';
export { defaultCallTimeoutMs } from './engine/limits.js';
export type { PendingRequest, SentRequest } from './engine/pending-request.js';
export { requestTraits, type EngineCallback, type EngineRequest, type EngineResponses } from './engine/requests.js';
export { errorFromResponse, mayHaveBeenExecuted, retryActionFor } from './engine/retry-policy.js';
export {
  createRejectedStream,
  validateStreamRequest,
  type StreamHandle,
  type StreamReader,
  type StreamRequest,
} from './engine/streams.js';
export { findTransactionLimitError } from './engine/transaction-limits.js';
export { outcomeToJson, statusToJson } from './keys/json.js';
export { nextKey, remainingRange, toRangeSelection } from './keys/key-order.js';
export { deferRevokeUntil } from './leases/holders.js';
export { platform } from './links/platform.js';
export { CredentialSource, readCredentials, type PemInput, type TlsCredentials } from './links/tls-credentials.js';
export { TlsDial } from './links/tls.js';
export { listenersMax } from './runtime/listeners.js';
export type { BytesLike } from './options.js';
export { markHolders } from './recipes/holders.js';
export { checkMode, type ContenderMode } from './recipes/modes.js';
export { parseContenders, type Contender } from './recipes/wait-queue.js';
export { sharedWeakMap } from './runtime/shared-state.js';
export { neverSettles } from './transactions/attempt.js';
export { requireScopeControl, scopeControl, type DetachedCommit, type ScopeControl } from './transactions/control.js';
export { parseRangeStep, toTransactionOperation, type StepKind } from './transactions/operations.js';
export { readClusterUsage, usageToJson } from './usage/cluster-usage.js';
export { inspectionMethod } from './usage/inspection.js';
export { WaitScope } from './calls/wait-scope.js';
export { omitUndefined } from './calls/undefined-fields.js';
