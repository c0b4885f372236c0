// Joins a machine's node to an existing cluster, like `kvorum start --join`. It uses the production
// components, with callbacks instead of promises. After a crash, the next process sends the same request
// again.

import type { Disk, NodeId } from '../../../base/env.js';
import { KvorumError } from '../../../base/errors.js';
import { ClientEngine } from '../../../client/engine/engine.js';
import { writeFormationRecord } from '../../../server/cluster/formation-record.js';
import { readOwnFolder, type OwnFolder } from '../../../server/life/own-folder.js';
import { Introduction, type Newcomer } from '../../../server/members/introduction.js';
import { readToken } from '../../../server/members/token.js';
import { openDataFolder } from '../../../storage/folder/data-folder.js';
import { VirtualClientNetwork } from '../network/client-network.js';
import type { VirtualNetwork } from '../network/network.js';
import type { VirtualProcess } from './process.js';

/** The operator's arguments for a join. */
export interface JoinOrder {
  /** The node's name. */
  readonly name: string;
  /** As `kvorum member token` prints it. */
  readonly token: string;
  readonly isLearner: boolean;
  readonly replaces: NodeId | undefined;
  /** Returns the cluster's current addresses. */
  endpoints(): readonly string[];
}

export interface JoiningProcess {
  readonly process: VirtualProcess;
  readonly disk: Disk;
  readonly network: VirtualNetwork;
  readonly own: Pick<Newcomer, 'address' | 'formatLevelMax'>;
  /** Called when the data directory belongs to a member. */
  joined(folder: OwnFolder): void;
  refused(error: KvorumError): void;
  /** Called for any other failure, usually of the disk. */
  failed(error: Error): void;
}

/** The same timeout as the command line uses. */
const joinTimeoutMs = 30_000;

/** Final rejections, which a retry would not change. */
const verdicts: readonly KvorumError['code'][] = ['DENIED', 'CONFLICT', 'INVALID_ARGUMENT', 'FORMAT'];

export function isVerdict({ code }: KvorumError): boolean {
  return verdicts.includes(code);
}

/** Joins the cluster, unless the disk shows that the node has already joined. */
export function joinFrom(joining: JoiningProcess, order: JoinOrder): void {
  const { process, disk, joined, failed } = joining;
  const contain = (run: () => void): void => {
    try {
      run();
    } catch (error) {
      failed(error instanceof Error ? error : new Error(String(error)));
    }
  };
  process.timers.defer(() => {
    contain(() => {
      const folder = readOwnFolder(disk);
      if (folder === undefined) ask(joining, order, contain);
      else joined(folder);
    });
  });
}

function ask(
  { process, disk, network, own, joined, refused }: JoiningProcess,
  order: JoinOrder,
  contain: (run: () => void) => void,
): void {
  const { name, token, isLearner, replaces } = order;
  const { clock, timers, entropy } = process;
  const { instanceId } = openDataFolder({ disk, entropy, nodeId: name });
  const newcomer: Newcomer = { name, instanceId, ...own, isLearner, replaces };
  const introduction = new Introduction(newcomer, readToken(token), entropy);
  const links = new VirtualClientNetwork(network, process, () => engine.handler);
  const engine: ClientEngine = new ClientEngine(
    { clock, timers, entropy, network: links },
    { endpoints: order.endpoints() },
  );
  engine.start();
  engine.submit({ kind: 'join', ...introduction.request }, joinTimeoutMs, (answer) => {
    engine.close(() => undefined);
    contain(() => {
      if (KvorumError.is(answer)) return refused(answer);
      if (answer.kind !== 'joined') throw new Error(`unexpected response to a join: ${answer.kind}`);
      writeFormationRecord(disk, { state: 'forming', ...introduction.open(answer) });
      const folder = readOwnFolder(disk);
      if (folder === undefined)
        throw new Error('the node joined, but its data directory has no record of that');
      joined(folder);
    });
  });
}
