// Builds the configuration of a simulated node from the production defaults and the settings that a run
// varies (`knobs`). The configuration is validated here, because a simulated node reads no configuration
// file.

import {
  defaultConnectionStreamsMax,
  defaultNodeConfig,
  nodeSettings,
  validateNodeConfig,
  type NodeConfig,
} from '../../../server/config/node-config.js';
import type { Knobs } from '../../plan/plan.js';

/** `logEntriesMax` is the node's own limit. Throws `CONFIG` for settings that a real node would reject. */
export function buildNodeConfig(knobs: Knobs, logEntriesMax = knobs.snapshotLogEntriesMax): NodeConfig {
  const { raft, snapshot } = defaultNodeConfig;
  const config: NodeConfig = {
    ...defaultNodeConfig,
    raft: {
      ...raft,
      heartbeatIntervalMs: knobs.heartbeatIntervalMs ?? raft.heartbeatIntervalMs,
      electionTimeoutMsMin: knobs.electionTimeoutMsMin ?? raft.electionTimeoutMsMin,
      electionTimeoutMsMax: knobs.electionTimeoutMsMax ?? raft.electionTimeoutMsMax,
      startElectionMsMin: knobs.startElectionMsMin ?? nodeSettings.raft.startElectionMsMin.max,
      diskHungMs: knobs.diskHungMs ?? raft.diskHungMs,
      appendEntriesMax: knobs.appendEntriesMax,
      appendBytesMax: knobs.appendBytesMax,
      inFlightMessagesMax: knobs.inFlightMessagesMax,
      inFlightBytesMax: knobs.inFlightBytesMax,
      applyBytesMax: knobs.applyBytesMax,
      entryCacheBytesMax: knobs.entryCacheBytesMax,
    },
    limits: { ...defaultNodeConfig.limits, connectionStreamsMax: defaultConnectionStreamsMax() },
    wal: { segmentBytes: knobs.segmentBytes, quotaBytes: knobs.quotaBytes },
    snapshot: {
      logEntriesMax: logEntriesMax ?? snapshot.logEntriesMax,
      logBytesMax: knobs.snapshotLogBytesMax ?? snapshot.logBytesMax,
      chunkBytes: knobs.snapshotChunkBytes ?? snapshot.chunkBytes,
    },
    store: {
      ...defaultNodeConfig.store,
      groupBytesMax: knobs.groupBytesMax,
      groupIntervalMs: knobs.groupIntervalMs,
      cacheBytesMax: knobs.cacheBytesMax ?? knobs.groupBytesMax,
    },
    // By default the minimum retention, so that long runs compact their early history.
    history:
      knobs.productionHistory === true
        ? defaultNodeConfig.history
        : { keepMs: nodeSettings.history.keepMs.min, revisionsMin: 0 },
    leaderLease: knobs.leaderLease ?? false,
    dropHistoryOnLowDisk: true,
    sliceMs: knobs.sliceMs,
    gcScale: { sliceRecords: knobs.gcSliceRecords, allowanceBytes: knobs.gcAllowanceBytes },
  };
  validateNodeConfig(config);
  return config;
}
