// Connects a `Scrubber` and its `PendingRepair` to a node that runs on real files.

import { assertDefined } from '../../base/assert.js';
import type { Disk, EventReporter } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { ClusterView } from '../cluster/cluster-view.js';
import type { NodeConfig } from '../config/node-config.js';
import type { NodeEvent } from '../events.js';
import type { ServerNode } from '../node.js';
import { systemClock, systemTimers } from '../platform.js';
import { findCorruptPart, PendingRepair } from './pending-repair.js';
import { clearPostponedFinding, loadPostponedFinding, savePostponedFinding } from './postponed-record.js';
import { Scrubber } from './scrubber.js';
import { verifyData } from './verify.js';

export interface NodeScrubberOptions {
  /** A function, because the node is constructed with the scrubber as one of its stream topics. */
  readonly node: () => ServerNode;
  readonly view: ClusterView;
  readonly dataDirectory: string;
  readonly disk: Disk;
  readonly config: NodeConfig;
  readonly report: EventReporter<NodeEvent>;
  readonly fetchPage: (address: string, path: string) => Promise<string | undefined>;
}

export function createNodeScrubber(options: NodeScrubberOptions): { scrubber: Scrubber; pendingRepair: PendingRepair } {
  const { node, dataDirectory, config, report } = options;
  const pendingRepair = createPendingRepair(options);
  const scrubber: Scrubber = new Scrubber({
    clock: systemClock,
    timers: systemTimers,
    report,
    config: config.scrub,
    random: Math.random,
    storageGeneration: () => (node().currentWal === undefined ? undefined : node().storageGeneration),
    verify: async (throttle) => {
      const { storeName, raft, currentWal, storageCalls } = node();
      const log = {
        raft: assertDefined(raft, 'the core of a running member'),
        wal: assertDefined(currentWal, 'its log'),
      };
      const corruption = await verifyData({ dataDirectory, storeName, storageCalls, ...log }, throttle);
      if (corruption === undefined) pendingRepair.onCleanScrub();
      return corruption;
    },
    fail: (error) => {
      pendingRepair.onCorruptionFound(error);
      scrubber.resume();
    },
  });
  return { scrubber, pendingRepair };
}

function createPendingRepair({ node, view, disk, report, fetchPage }: NodeScrubberOptions): PendingRepair {
  return new PendingRepair({
    nodeId: view.nodeId,
    timers: systemTimers,
    report,
    storageGeneration: () => node().storageGeneration,
    members: () => node().health?.members ?? [],
    isReady: async (nodeId) => {
      const address = node().isPeerUp(nodeId) ? view.addressOf(nodeId) : undefined;
      return address !== undefined && (await fetchPage(address, '/readyz')) !== undefined;
    },
    loadFinding: () => {
      const { currentFile } = node();
      const finding = loadPostponedFinding(disk, currentFile);
      if (finding === undefined) return undefined;
      // The details name the part that the corruption marker will record when the node stops.
      const details = finding.what === 'store' ? { store: currentFile.store } : { file: currentFile.log };
      return new KvorumError('CORRUPT', finding.message, { details });
    },
    saveFinding: (error) => {
      if (error === undefined) clearPostponedFinding(disk);
      else savePostponedFinding(disk, node().currentFile, { what: findCorruptPart(error), message: error.message });
    },
    stopServingClients: () => node().stopServingClients(),
    stepDown: () => node().stepDown(),
    fail: (error) => node().abort(error),
  });
}
