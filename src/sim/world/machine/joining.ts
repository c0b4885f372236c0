// Joins a machine's node to an existing cluster, like `kvorum start --join`. It uses the production
// components, with callbacks instead of promises. After a crash, the next process sends the same request
// again.

import type { Disk, NodeId } from '../../../base/env.js';
import { KvorumError } from '../../../base/errors.js';
import { ClientEngine } from '../../../client/engine/engine.js';
import { writeClusterRecord } from '../../../server/cluster/cluster-record.js';
import { readLocalMember, type LocalMember } from '../../../server/lifecycle/join.js';
import { JoinHandshake, type JoiningNode } from '../../../server/members/join-handshake.js';
import { parseJoinToken } from '../../../server/members/token.js';
import { openDataDirectory } from '../../../storage/data-dir/identity.js';
import { VirtualClientNetwork } from '../network/client-network.js';
import type { VirtualNetwork } from '../network/network.js';
import type { VirtualProcess } from './process.js';

/** The operator's arguments for a join. */
export interface JoinArguments {
  /** The node's name. */
  readonly name: string;
  /** As `kvorum member token` prints it. */
  readonly token: string;
  readonly isLearner: boolean;
  readonly replacedNodeId: NodeId | undefined;
  /** Returns the cluster's current addresses. */
  endpoints(): readonly string[];
}

export interface JoiningProcess {
  readonly process: VirtualProcess;
  readonly disk: Disk;
  readonly network: VirtualNetwork;
  readonly localNode: Pick<JoiningNode, 'address' | 'formatLevelMax'>;
  /** Called when the data directory belongs to a member. */
  onJoined(directory: LocalMember): void;
  onRejected(error: KvorumError): void;
  /** Called for any other failure, usually of the disk. */
  onFailed(error: Error): void;
}

/** The same timeout as the command line uses. */
const joinTimeoutMs = 30_000;

/** Final rejections, which a retry would not change. */
const nonRetryableCodes: readonly KvorumError['code'][] = ['DENIED', 'CONFLICT', 'INVALID_ARGUMENT', 'FORMAT'];

export function isNonRetryable({ code }: KvorumError): boolean {
  return nonRetryableCodes.includes(code);
}

/** Joins the cluster, unless the disk shows that the node has already joined. */
export function ensureJoined(joining: JoiningProcess, args: JoinArguments): void {
  const { process, disk, onJoined, onFailed } = joining;
  const contain = (run: () => void): void => {
    try {
      run();
    } catch (error) {
      onFailed(error instanceof Error ? error : new Error(String(error)));
    }
  };
  process.timers.defer(() => {
    contain(() => {
      const directory = readLocalMember(disk);
      if (directory === undefined) requestJoin(joining, args, contain);
      else onJoined(directory);
    });
  });
}

function requestJoin(
  { process, disk, network, localNode, onJoined, onRejected }: JoiningProcess,
  args: JoinArguments,
  contain: (run: () => void) => void,
): void {
  const { name, token, isLearner, replacedNodeId } = args;
  const { clock, timers, entropy } = process;
  const { instanceId } = openDataDirectory({ disk, entropy, nodeId: name });
  const newcomer: JoiningNode = { name, instanceId, ...localNode, isLearner, replaces: replacedNodeId };
  const handshake = new JoinHandshake(newcomer, parseJoinToken(token), entropy);
  const links = new VirtualClientNetwork(network, process, () => engine.networkHandler);
  const engine: ClientEngine = new ClientEngine(
    { clock, timers, entropy, network: links },
    { endpoints: args.endpoints() },
  );
  engine.start();
  engine.submit({ kind: 'join', ...handshake.request }, joinTimeoutMs, (response) => {
    engine.close(() => undefined);
    contain(() => {
      if (KvorumError.is(response)) return onRejected(response);
      if (response.kind !== 'joined') throw new Error(`unexpected response to a join: ${response.kind}`);
      writeClusterRecord(disk, { state: 'forming', ...handshake.decryptMembership(response) });
      const directory = readLocalMember(disk);
      if (directory === undefined) throw new Error('the node joined, but its data directory has no record of that');
      onJoined(directory);
    });
  });
}
