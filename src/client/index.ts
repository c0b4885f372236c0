// The `kvorum` entry point: `connect`, the client's classes and the types of its calls. Only these exports
// are public API; the engine is not reachable from here. Importing this file must not load server modules.

export { KvorumError, type ErrorCode, type KvorumErrorOptions, type Outcome } from '../base/errors.js';
export type { BackupHeader, SalvageSummary } from '../backup/header.js';
export type { Backup } from './backups/types.js';
export { KvorumClient } from './client.js';
export type { ClientClock } from './runtime/clock-types.js';
export { connect } from './connect.js';
export { Entry } from './entry.js';
export { ConflictError } from './calls/errors.js';
export { keyAfter, prefixEnd } from './keys/key-order.js';
export type { Codec, CodecName } from './collections/codecs.js';
export type { CollectionEntry } from './collections/entry.js';
export type { SchemaInput, SchemaIssue, SchemaResult, SchemaValue, StandardSchema } from './collections/schema.js';
export type {
  Collection,
  CollectionBatch,
  CollectionChanges,
  CollectionEvent,
  CollectionRange,
  CollectionScope,
  CollectionView,
  CollectionWatch,
  IndexedCollection,
  IndexedCollectionScope,
  WithIds,
  WithPrevious,
} from './collections/types.js';
export type {
  IndexCountOptions,
  IndexDefinition,
  IndexDefinitions,
  IndexDuplicate,
  IndexKey,
  IndexKeyOf,
  IndexLookup,
  IndexPage,
  IndexPageOptions,
  IndexPart,
  IndexSelection,
  MultiKeyIndexDefinition,
  ReindexOptions,
  ReindexResult,
  UniqueIndexName,
} from './collections/indexes/types.js';
export type { ClientEvents, ConnectedNode } from './engine/env.js';
export type { ClientLimits } from './engine/limits.js';
export type {
  Cluster,
  Collections,
  Connection,
  EntryRange,
  History,
  Keys,
  Kvorum,
  Leases,
  Locks,
  Transactions,
  UpdateFunction,
  Watches,
} from './api.js';
export { makeEntry } from './keys/make-entry.js';
export type {
  BackupOptions,
  BarrierOptions,
  BytesLike,
  CallOptions,
  ChangesSinceOptions,
  ClusterStatus,
  CollectionOptions,
  ConnectOptions,
  ConsistencyLevel,
  CountOptions,
  CountResult,
  DeleteOptions,
  DeleteResult,
  DiffOptions,
  GetResult,
  Guard,
  HistoryOptions,
  IncrementBounds,
  IncrementOptions,
  KeyTtl,
  LeaderOptions,
  LeadOptions,
  LeaseLike,
  LeaseOptions,
  LeaseState,
  LiveOptions,
  LockOptions,
  NodeReport,
  PutOptions,
  PutOrCreateOptions,
  PutResult,
  QueueOptions,
  RangeOptions,
  RangeSelection,
  ReadOptions,
  SetTtlOptions,
  TakeOptions,
  TlsOptions,
  TransactOptions,
  TryLockOptions,
  UndoOptions,
  UpdateOptions,
  WatchOptions,
  WatchPosition,
  WatchSelection,
  WriteOptions,
} from './options.js';
export type { NodeWarning, NodeWarningKind } from '../wire/clients/warnings.js';
export type { Lease, LeaseReport, RegisterFunction, Registration } from './leases/types.js';
export type * from './access/types.js';
export type { ClusterMember, Members } from './members/types.js';
export type { Job, Leader, LeadFunction, Lock, LockedFunction, Queue, Term } from './recipes/types.js';
export type { ChangesPage, LiveChanges, LiveView, Watch, WatchBatch, WatchEvent, WatchStatus } from './watch/types.js';
export type { RequestTrace } from './calls/tracing.js';
export type { Change, Difference, UndoResult } from './history/types.js';
export type {
  AppendStep,
  BatchResult,
  CompareOptions,
  DeleteStep,
  GetStep,
  IncrementResult,
  IncrementStep,
  LeasedStep,
  MaxStep,
  MinStep,
  PutExpiry,
  PutStampedStep,
  PutStep,
  RangeStep,
  Step,
  StepResult,
  Transaction,
  TransactionFunction,
  TransactionOutcome,
  TransactionResult,
  TransactResult,
  TransactionScope,
  TransactionStep,
  Wanted,
  WriteStep,
} from './transactions/types.js';
