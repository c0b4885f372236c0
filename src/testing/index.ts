// The `kvorum/testing` entry point: an in-process test cluster, the simulator, and history checkers that work
// for any store. It must not import sockets, LevelDB or the server's logger, so that tests stay light and run
// without native modules.

export type { KvorumClient } from '../client/client.js';
export { testCluster, type TestCluster } from './cluster/test-cluster.js';
export type { NodeView, SkipOptions, TestClientOptions, TestClusterOptions, WaitOptions } from './cluster/types.js';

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

export { planOf, type PlanOptions } from '../sim/plan/generate.js';
export type { Plan } from '../sim/plan/plan.js';
export { readPlan, writePlan } from '../sim/plan/file.js';
export { runSimulation, type SimulationOptions, type SimulationResult } from '../sim/run/simulator.js';
export type { InvariantId, Violation } from '../sim/checkers/violations.js';
export { shrinkPlan, type ShrinkOptions, type ShrinkProgress, type ShrinkResult } from '../sim/run/shrink.js';

export {
  formatHistory,
  parseHistory,
  type HistoryKind,
  type HistoryOperation,
  type HistoryOutcome,
  type HistoryStatus,
} from '../sim/history/file.js';
export {
  checkLinearizability,
  type LinearizabilityResult,
  type SearchLimits,
} from '../sim/checkers/clients/linearizability.js';
export { checkByRevisions } from '../sim/checkers/clients/revisions.js';
export { checkExactlyOnce } from '../sim/checkers/clients/exactly-once.js';
export { checkTransactions } from '../sim/checkers/transactions/transactions.js';
export type { HistoryStep } from '../sim/history/steps.js';
export { checkDurability, type FinalState } from '../sim/checkers/raft/durability.js';
export type { Finding } from '../sim/checkers/findings.js';
