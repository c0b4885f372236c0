// The `kvorum/testing` entry point: an in-process test cluster, the simulator, and history checkers that work
// for any store. It must not import sockets, LevelDB or the server's logger, so that tests stay light and run
// without native modules.

export type { KvorumClient } from '../client/client.js';
export { testCluster, type TestCluster } from './testing/test-cluster.js';
export type { NodeView, SkipOptions, TestClientOptions, TestClusterOptions, WaitOptions } from './testing/types.js';

export { explore } from './explore/explore.js';
export type {
  ExploreFault,
  ExploreOptions,
  ExploreReplay,
  ExploreResult,
  ExploreWorld,
  FaultKind,
  Partner,
  PartnerFailure,
  PartnerOptions,
  Scenario,
  ServiceCaller,
  ServiceOptions,
} from './explore/types.js';

export { planOf, type PlanOptions } from './plan/generate.js';
export type { Plan } from './plan/plan.js';
export { readPlan, writePlan } from './plan/file.js';
export { runSimulation, type SimulationOptions, type SimulationResult } from './run/simulator.js';
export type { InvariantId, Violation } from './checkers/violations.js';
export { shrinkPlan, type ShrinkOptions, type ShrinkProgress, type ShrinkResult } from './run/shrink.js';

export {
  formatHistory,
  parseHistory,
  type HistoryKind,
  type HistoryOperation,
  type HistoryOutcome,
  type HistoryStatus,
} from './history/file.js';
export {
  checkLinearizability,
  type LinearizabilityResult,
  type SearchLimits,
} from './checkers/clients/linearizability.js';
export { checkByRevisions } from './checkers/clients/revisions.js';
export { checkExactlyOnce } from './checkers/clients/exactly-once.js';
export { checkTransactions } from './checkers/transactions/transactions.js';
export type { HistoryStep } from './history/steps.js';
export { checkDurability, type FinalState } from './checkers/raft/durability.js';
export type { Finding } from './checkers/findings.js';
