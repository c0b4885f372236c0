// Decides whether `kvorum backup restore --once` restores. Every node runs that command before every start, so a
// node that has lost its volume looks like one that is yet to restore. Two things outside the volume tell them
// apart: a record file, and the other nodes, which must all be empty, as for a bootstrap.

import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { bootstrappingHeader, errorCodeHeader } from '../../base/http.js';
import { syncDirectory } from '../../server/backup/backup-directory.js';
import type { ClusterConfig } from '../../server/config/cluster-file.js';
import { readLocalMemberAt } from '../../server/local-data-dir.js';
import { httpOptionsFromFlags } from './doctor.js';
import { joinFromTokenFile } from './start/join-token-file.js';
import { HttpStatusError, NodeHttpClient, type HttpOptions } from '../doctor/node-http.js';
import { isBootstrapping } from '../doctor/observation.js';
import { MetricSamples } from '../doctor/samples.js';
import { NonZeroResultError } from '../terminal/exit-codes.js';
import type { ClientFlags } from '../terminal/options.js';
import { printMessage } from '../terminal/output.js';

export interface RestoreOnceFlags extends Pick<ClientFlags, 'ca' | 'cert' | 'key'> {
  readonly node: string;
  readonly dataDir: string;
  /** The path of the record file. */
  readonly once?: string;
  readonly joinTokenFile?: string;
}

const pollMs = 1_000;
const requestTimeoutMs = 5_000;

/**
 * Resolves with false if the node may start as it is. Rejects if it may neither restore nor start: without a
 * token, it could bootstrap an empty cluster. Waits while the state of another node is unknown.
 */
export async function shouldRestore(
  recordFile: string,
  cluster: ClusterConfig,
  flags: RestoreOnceFlags,
  signal: AbortSignal,
): Promise<boolean> {
  const { node, dataDir, joinTokenFile } = flags;
  const [first] = cluster.members.map(({ nodeId }) => nodeId).sort();
  if (node !== first) return skipRestore(`only ${first} restores`);
  if (readLocalMemberAt(dataDir) !== undefined) {
    // The restore may have been interrupted just before its record.
    await recordRestore(recordFile);
    return skipRestore(`${dataDir} belongs to a member`);
  }
  const others = cluster.members.filter(({ nodeId }) => nodeId !== node);
  const endpoints = others.map(({ address }) => address);
  const http =
    endpoints.length === 0 ? undefined : await httpOptionsFromFlags({ ...flags, endpoints, timeout: requestTimeoutMs });
  const advice = `to replace ${node}, give it a join token${joinTokenFile === undefined ? '' : ` in ${joinTokenFile}`}`;
  for (let reported = ''; ; await sleep(pollMs, undefined, { signal })) {
    if (joinTokenFile !== undefined && (await joinFromTokenFile(joinTokenFile, node, cluster)) !== undefined) {
      return skipRestore(`${joinTokenFile} has a join token`);
    }
    if (existsSync(recordFile)) {
      const again = `to restore again into empty nodes, delete ${recordFile}`;
      throw new NonZeroResultError('conflict', `the backup was restored before: ${advice}; ${again}`);
    }
    if (http === undefined) return true;
    const states = await Promise.all(others.map(({ nodeId, address }) => probeNodeState(nodeId, address, http)));
    const member = states.find(({ state }) => state === 'member');
    if (member !== undefined) {
      throw new NonZeroResultError(
        'conflict',
        `a restore would create a second cluster beside ${member.nodeId}: ${advice}`,
      );
    }
    const unknown = states.filter(({ state }) => state !== 'empty');
    if (unknown.length === 0) return true;
    const message = unknown.map(({ nodeId, reason }) => `${nodeId} (${reason})`).join(', ');
    if (message !== reported)
      printMessage(`the restore waits until these nodes report that they are empty: ${message}`);
    reported = message;
  }
}

/** A backup may be on a read-only volume, so a failure is only a warning. */
export async function recordRestore(recordFile: string): Promise<void> {
  if (existsSync(recordFile)) return;
  try {
    await writeFile(recordFile, `${new Date().toISOString()}\n`, { flush: true });
    await syncDirectory(dirname(recordFile));
  } catch (error) {
    printMessage(
      `warning: cannot record the restore (${(error as Error).message}), so it runs again if all nodes lose their data`,
    );
  }
}

function skipRestore(reason: string): false {
  printMessage(`nothing to restore: ${reason}`);
  return false;
}

interface NodeState {
  readonly nodeId: string;
  readonly state: 'empty' | 'member' | 'unknown';
  readonly reason?: string;
}

async function probeNodeState(nodeId: string, address: string, options: HttpOptions): Promise<NodeState> {
  const http = new NodeHttpClient(address, options);
  try {
    const metrics = new MetricSamples((await http.get('/metrics')).body);
    if ((metrics.value('kvorum_cluster_voters') ?? 0) > 0) return { nodeId, state: 'member' };
    return isBootstrapping(metrics) ? { nodeId, state: 'empty' } : { nodeId, state: 'unknown', reason: 'starting' };
  } catch (error) {
    const response = error instanceof HttpStatusError ? error.response : undefined;
    if (response?.headers[bootstrappingHeader] !== undefined) return { nodeId, state: 'empty' };
    // Only a member has an access table by which to deny a request, so this probe needs no token. A 403 with an error
    // code rejects the certificate itself, which an empty node does too.
    const isUserDenied = response?.statusCode === 403 && response.headers[errorCodeHeader] === undefined;
    if (response?.statusCode === 401 || isUserDenied) return { nodeId, state: 'member' };
    return { nodeId, state: 'unknown', reason: (error as Error).message };
  } finally {
    http.close();
  }
}
