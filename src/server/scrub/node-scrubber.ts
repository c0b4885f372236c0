// Connects a `Scrubber` to a node that runs on real files.

import { defined } from '../../base/assert.js';
import type { Report } from '../../base/env.js';
import type { NodeConfig } from '../config/node-config.js';
import type { NodeEvent } from '../events.js';
import type { ServerNode } from '../node.js';
import { systemClock, systemTimers } from '../platform.js';
import { Scrubber } from './scrubber.js';
import { verifyData } from './verify.js';

/** `node` is a function because the node is constructed with the scrubber as one of its stream topics. */
export function nodeScrubber(
  node: () => ServerNode,
  dataDirectory: string,
  config: NodeConfig,
  report: Report<NodeEvent>,
): Scrubber {
  return new Scrubber({
    clock: systemClock,
    timers: systemTimers,
    report,
    config: config.scrub,
    random: Math.random,
    generation: () => (node().openLog === undefined ? undefined : node().generation),
    verify: (pace) => {
      const { storeName, raft, openLog } = node();
      const log = { raft: defined(raft, 'the core of a running member'), wal: defined(openLog, 'its log') };
      return verifyData({ dataDirectory, storeName, ...log }, pace);
    },
    fail: (error) => node().abort(error),
  });
}
