// Resolves the configuration of `kvorum start` from the data directory, the cluster file and the flags. A
// node that has joined needs only its data directory, which remembers the cluster file.

import { setTimeout as sleep } from 'node:timers/promises';
import { InvalidArgumentError } from 'commander';
import { KvorumError, type KvorumClient } from '../../../client/index.js';
import type { ClusterConfig } from '../../../server/config/cluster-file.js';
import type { LocalMember } from '../../../server/lifecycle/join.js';
import type { RunningServer, ServerOptions } from '../../../server/server.js';
import { showCatchUp, type CatchUpSample } from '../../terminal/catch-up.js';
import { parseEndpoints } from '../../terminal/endpoints.js';
import { UsageError } from '../../terminal/exit-codes.js';
import { withClient, type ClientFlags } from '../../terminal/options.js';
import { printMessage } from '../../terminal/output.js';
import { correctMemberAddress, ignoredJoinFlagsWarning } from './join-retry.js';
import { joinFromTokenFile } from './join-token-file.js';

/** The timeout of a join, which may have to wait for other membership changes. */
const joinTimeoutMs = 30_000;

/** The join flags of `kvorum start`, which are validated together. */
interface JoinFlags {
  readonly join?: string;
  readonly token?: string;
  readonly replace?: string;
  readonly learner?: boolean;
}

export interface StartConfigFlags extends JoinFlags {
  readonly cluster?: string;
  readonly node?: string;
  readonly address?: string;
  readonly addresses?: ServerOptions['addresses'];
  readonly dataDir?: string;
  readonly dropSettings?: boolean;
  readonly restore?: string;
  readonly joinTokenFile?: string;
  /** Bytes. */
  readonly memoryBudget?: number;
}

export interface StartConfig {
  /** The node's name. */
  readonly name: string;
  readonly dataDirectory: string;
  /** Reads the cluster file, if there is one, on every call. */
  readCluster(): ClusterConfig;
  readonly addresses: ServerOptions['addresses'];
  /** How to join. Set only while the node does not belong to a cluster. */
  readonly join: ServerOptions['join'];
  /** The addresses of `--join`, as host:port. */
  readonly joinAddresses: readonly string[];
  /** The join flags in effect: those given, or those derived from `--join-token-file`. */
  readonly joinFlags: JoinFlags;
}

/**
 * `signal` aborts the wait for the cluster to join. Throws `UsageError` for missing flags, `CONFIG` for an
 * invalid cluster file, or the error of an unusable data directory.
 */
export async function resolveStartConfig(given: StartConfigFlags, signal: AbortSignal): Promise<StartConfig> {
  checkFlags(given);
  const { readLocalAddressAt: localAddressAt } = await import('../../../server/local-data-dir.js');
  const { name, dataDirectory, known, clusterFile } = await locateNode(given);
  const flags = clusterFile === undefined ? given : { ...given, cluster: clusterFile };
  const { loadClusterFile, parseClusterConfig } = await import('../../../server/config/cluster-file.js');
  // A join may be retried with a corrected cluster file, which need not list the other members.
  const isJoining = flags.join !== undefined && known?.role === 'newcomer';
  const addresses = flags.addresses ?? (isJoining ? 'logged' : undefined);
  const readCluster = (): ClusterConfig => {
    const fromFile = flags.cluster === undefined ? undefined : loadClusterFile(flags.cluster, flags.memoryBudget);
    const listed = fromFile?.members.find(({ nodeId }) => nodeId === name)?.address;
    if (flags.restore !== undefined && listed === undefined) {
      // Without a shared member list, every node could consider itself the first and restore its own cluster.
      throw new UsageError(`--restore needs a --cluster file that lists ${name}, the same for all nodes`);
    }
    const fileMembers = fromFile?.members ?? [];
    // A restore refuses the directory of a member, which is the more useful error.
    const recorded =
      flags.restore === undefined ? known && localAddressAt(dataDirectory, fileMembers, addresses) : undefined;
    const configured =
      recorded?.hasLoggedAddress === true && !isJoining ? recorded.address : (listed ?? recorded?.address);
    const address = flags.address ?? configured;
    if (fromFile !== undefined && address === listed) return fromFile;
    if (address === undefined) throw new UsageError(missingAddressMessage(name, flags));
    const members = [{ id: name, address }];
    const own = parseClusterConfig({ members }, '--address');
    if (fromFile === undefined) {
      // The member list below contains only this node. Without stored membership or --join, the node would
      // bootstrap a new cluster by itself.
      if (known === undefined && flags.join === undefined) throw notMemberError(name, address, dataDirectory);
      const memory = { budgetBytes: flags.memoryBudget };
      return { ...parseClusterConfig({ members, memory }, '--memory-budget'), fileMembers };
    }
    const others = fromFile.members.filter(({ nodeId }) => nodeId !== name);
    return { ...fromFile, members: [...others, ...own.members], fileMembers };
  };
  const hasJoined = known !== undefined;
  const warning = hasJoined && flags.join !== undefined ? await ignoredJoinFlagsWarning(known, flags) : undefined;
  if (warning !== undefined) printMessage(warning);
  const joinFlags = hasJoined ? flags : await withJoinTokenFileFlags(flags, name, readCluster);
  const joins = hasJoined ? undefined : joinFlags.join;
  if (joins !== undefined) checkJoinTlsMatchesNode(joins, readCluster().tls !== undefined);
  return {
    name,
    dataDirectory,
    readCluster,
    addresses,
    join: joins === undefined ? undefined : await buildJoinOptions(joinFlags, joins, signal),
    joinAddresses:
      flags.join === undefined ? [] : parseJoinEndpoints(flags.join).map((each) => each.replace(/^wss?:\/\//, '')),
    joinFlags,
  };
}

interface LocatedNode extends Pick<StartConfig, 'name' | 'dataDirectory'> {
  /** `undefined` if the node belongs to no cluster yet. */
  readonly known: LocalMember | undefined;
  readonly clusterFile: string | undefined;
}

/** Completes the node's name, data directory and cluster file from one another. */
async function locateNode({ node, dataDir, cluster, dropSettings = false }: StartConfigFlags): Promise<LocatedNode> {
  const { readLocalMemberAt, findClusterFileAt } = await import('../../../server/local-data-dir.js');
  const { chooseDataDirectory } = await import('../../../server/lifecycle/working-directory.js');
  const dataDirectory = dataDir ?? (node === undefined ? undefined : chooseDataDirectory(node, cluster));
  const known = dataDirectory === undefined ? undefined : readLocalMemberAt(dataDirectory);
  const name = node ?? known?.name;
  if (name === undefined || dataDirectory === undefined) {
    throw new UsageError(
      'cannot determine which node to start: give --node (or KVORUM_NODE), or the --data-dir of a member; to try a local cluster, run kvorum dev',
    );
  }
  const clusterFile = cluster ?? (known && findClusterFileAt(dataDirectory, known, dropSettings));
  return { name, dataDirectory, known, clusterFile };
}

/** Adds the join flags that `--join-token-file` implies for an empty node. */
async function withJoinTokenFileFlags(
  flags: StartConfigFlags,
  name: string,
  readCluster: () => ClusterConfig,
): Promise<StartConfigFlags> {
  const { joinTokenFile: path } = flags;
  const derived = path === undefined ? undefined : await joinFromTokenFile(path, name, readCluster());
  if (derived === undefined) return flags;
  printMessage(`the data directory belongs to no cluster: joining with the token in ${path}`);
  return { ...flags, ...derived };
}

/**
 * The timeout of each progress poll. It is one day, so that progress reporting outlasts a period without a
 * leader.
 */
const joinProgressTimeoutMs = 86_400_000;

/**
 * With `--join`: corrects the node's address if needed, and reports progress until it has caught up, even if
 * it joined during an earlier start. Resolves with an error if the node must stop. Never rejects.
 */
export async function superviseJoin(
  flags: JoinFlags,
  server: RunningServer,
  signal: AbortSignal,
): Promise<Error | undefined> {
  const { join } = flags;
  if (join === undefined) return undefined;
  const startMs = performance.now();
  const wait = (ms: number): Promise<void> => sleep(ms, undefined, { signal });
  const poll = async ({ members }: KvorumClient): Promise<CatchUpSample | undefined> => {
    const all = await members.list({ timeoutMs: joinProgressTimeoutMs, signal });
    const { nodeId, commitIndex, appliedIndex } = server.status();
    const own = all.find(({ id }) => id === nodeId);
    return (
      own && {
        ...own,
        commitIndex,
        appliedIndex,
        snapshotBytes: server.snapshotBytes(),
        snapshotProgress: server.snapshotProgress(),
      }
    );
  };
  const show = async (client: KvorumClient): Promise<Error | undefined> => {
    const options = { timeoutMs: joinProgressTimeoutMs, signal };
    const isOwnCluster = await correctMemberAddress({ client, server, options, wait, report: printMessage });
    // With a user certificate of the other cluster, the client can reach an address that the node itself cannot verify.
    if (!isOwnCluster) {
      const { joinCheckMs, otherClusterError } = await import('../../../server/cluster/join-addresses.js');
      return performance.now() - startMs <= joinCheckMs ? otherClusterError(join) : undefined;
    }
    await showCatchUp({ sample: () => poll(client), wait, report: printMessage });
    return undefined;
  };
  try {
    return await withClient({ ...buildJoinClientFlags(join), tokenVariable: 'KVORUM_TOKEN' }, show, { signal });
  } catch {
    // Ignore the error, because the node runs without this progress report. The `--join` address may no
    // longer exist, and the node's log reports any real problem.
    return undefined;
  }
}

function checkFlags(flags: StartConfigFlags): void {
  const { join, token, replace, learner, restore } = flags;
  if (flags.joinTokenFile !== undefined && (flags.cluster === undefined || (join ?? restore) !== undefined)) {
    throw new UsageError(
      '--join-token-file needs --cluster, whose members it joins, and cannot be used with --join or --restore',
    );
  }
  if (join !== undefined) parseJoinEndpoints(join);
  if (join !== undefined && restore !== undefined) {
    throw new UsageError(
      '--restore cannot be used with --join: --restore creates a cluster, and --join enters an existing one',
    );
  }
  if (join !== undefined && token === undefined) {
    throw new UsageError(
      '--join needs --token (or KVORUM_JOIN_TOKEN): create one on the machine of a member with `kvorum member token --data-dir <its data directory>`',
    );
  }
  if (join === undefined && (replace !== undefined || learner === true)) {
    throw new UsageError('--replace and --learner are for a node that joins: give --join as well');
  }
  if (replace !== undefined && learner === true) {
    throw new UsageError(
      '--learner cannot be used with --replace: a learner is not promoted automatically, so it cannot replace a member',
    );
  }
}

/**
 * The join request is sent as a client, and the node then connects as a member. Both must use TLS, or
 * neither.
 */
function checkJoinTlsMatchesNode(endpoint: string, isNodeSecure: boolean): void {
  const { ca, cert, key } = tlsFlagsFromEnvironment();
  const hasCertificates = (ca ?? cert ?? key) !== undefined;
  if (isNodeSecure && !hasCertificates && !endpoint.startsWith('wss://')) {
    throw new UsageError(
      'the cluster file has `tls`, but the join request would be sent without TLS: also give a user certificate (KVORUM_CA, KVORUM_CERT, KVORUM_CERT_KEY)',
    );
  }
  if (!isNodeSecure && hasCertificates) {
    throw new UsageError(
      'the join request would use TLS (KVORUM_CA), but this node would not: give it a cluster file with `name` and `tls` (--cluster)',
    );
  }
}

function notMemberError(name: string, address: string, dataDirectory: string): UsageError {
  const file = JSON.stringify({ members: [{ id: name, address }] });
  return new UsageError(
    `${dataDirectory} is not the data directory of a member: check that its volume is mounted, or replace the member with --join and --replace ${name}. To create a new one-member cluster, give --cluster a file that contains ${file}`,
  );
}

function missingAddressMessage(name: string, { cluster, join: joins }: StartConfigFlags): string {
  if (joins !== undefined) return 'this node has no address for other members to connect to: give --address host:port';
  if (cluster !== undefined) return `the cluster file does not list node ${name}; a node joins with --join`;
  return 'a new node needs --cluster FILE to bootstrap a cluster, or --join to join one';
}

async function buildJoinOptions(
  flags: StartConfigFlags,
  endpoint: string,
  signal: AbortSignal,
): Promise<ServerOptions['join']> {
  const { parseJoinToken: readToken } = await import('../../../server/members/token.js');
  const isLearner = flags.learner ?? false;
  const client = buildJoinClientFlags(endpoint);
  return {
    token: readToken(flags.token ?? ''),
    isLearner,
    replaces: flags.replace,
    isReplacementOptional: flags.joinTokenFile !== undefined,
    ask: async (request) => {
      const join = ({ members }: KvorumClient) => members.join(request, { timeoutMs: joinTimeoutMs, signal });
      try {
        return await withClient(client, join, { needsLeader: true, signal });
      } catch (error) {
        // With access control on, the read that waits for a leader is denied unless the client has a user.
        // The join request is authenticated by its join token, so retry it without that read.
        if (!KvorumError.is(error, 'DENIED') || error.details['operation'] !== 'connect') throw error;
        return await withClient(client, join, { signal });
      }
    },
    joined: (id) => reportJoined(id, isLearner),
  };
}

/** Throws `UsageError` unless `text` is a list of host:port. */
function parseJoinEndpoints(text: string): string[] {
  try {
    return parseEndpoints(text);
  } catch (error) {
    if (!(error instanceof InvalidArgumentError)) throw error;
    throw new UsageError(`--join (or KVORUM_JOIN) is invalid. ${error.message}`);
  }
}

function buildJoinClientFlags(endpoint: string): ClientFlags {
  return { endpoints: parseJoinEndpoints(endpoint), ...tlsFlagsFromEnvironment(), timeout: joinTimeoutMs };
}

/** The client TLS files from the environment. */
function tlsFlagsFromEnvironment(): Pick<ClientFlags, 'ca' | 'cert' | 'key'> {
  const { KVORUM_CA: ca, KVORUM_CERT: cert, KVORUM_CERT_KEY: key } = process.env;
  return { ca, cert, key };
}

/** Reports that the node has joined. */
function reportJoined(id: string, isLearner: boolean): void {
  const next = isLearner ? 'it replicates the data without voting' : 'it votes once it has caught up';
  printMessage(`joined the cluster as ${id}; ${next} (see \`kvorum member list\`)`);
}
