// Membership churn for chaos runs: removes a node with its data, then joins it again as a new member with the
// flags that an operator would use. It retries until the node is a voter or the run stops, so that a run ends
// with as many voters as it started with.

import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { abortableSleep } from '../clock.js';
import { toTlsProvider, type ChaosNode, type RemovalKind } from '../control.js';
import { connect, KvorumError, type KvorumClient, type TlsOptions } from '../../client/index.js';
import { makeJoinToken, readLocalMemberAt } from '../../server/local-data-dir.js';

export interface MemberChurnOptions {
  readonly nodes: readonly ChaosNode[];
  readonly tls: TlsOptions | undefined;
  /** The address that a joining node advertises. */
  advertisedAddress(nodeId: string): string;
  /** Starts its process, if it is down. */
  start(nodeId: string): void;
  /** Resolves when the process has exited. */
  kill(nodeId: string): Promise<void>;
}

/** Delay between polls and retries. */
const retryMs = 200;
const callTimeoutMs = 5_000;

/** Deletes a stopped node's data directory, and the synced offsets that it recorded for disk faults. */
export function removeData({ dataDirectory, syncLogDirectory }: ChaosNode): void {
  rmSync(dataDirectory, { recursive: true, force: true, maxRetries: 5 });
  for (const name of readdirSync(syncLogDirectory)) {
    if (name.endsWith('.note')) rmSync(join(syncLogDirectory, name));
  }
}

export class MemberChurn {
  private readonly options: MemberChurnOptions;
  /** Aborted and replaced when the cluster that the nodes were joining is destroyed. */
  private abortController = new AbortController();
  private readonly leavingNodes = new Set<string>();
  /** The nodes that are not voters yet, each with the member that it replaces, if any. */
  private readonly replacedIdByJoiningNode = new Map<string, string | undefined>();
  private client: Promise<KvorumClient> | undefined;

  constructor(options: MemberChurnOptions) {
    this.options = options;
  }

  /** The flags that make a node join. Empty once the node belongs to a cluster. */
  extraStartFlags(nodeId: string): string[] {
    const { nodes, advertisedAddress } = this.options;
    if (!this.replacedIdByJoiningNode.has(nodeId) || this.readMemberId(nodeId) !== undefined) return [];
    const replaces = this.replacedIdByJoiningNode.get(nodeId);
    const others = nodes.filter(({ id }) => id !== nodeId);
    const member = others.find(({ id }) => this.readMemberId(id) !== undefined);
    if (member === undefined) return [];
    return [
      '--join',
      others.map(({ address }) => address).join(),
      '--token',
      makeJoinToken(member.dataDirectory),
      '--address',
      advertisedAddress(nodeId),
      ...(replaces === undefined ? [] : ['--replace', replaces]),
    ];
  }

  /** Whether the node may exit on its own: it was removed, or its join failed. */
  isExitExpected(nodeId: string): boolean {
    return (
      this.leavingNodes.has(nodeId) ||
      (this.replacedIdByJoiningNode.has(nodeId) && this.readMemberId(nodeId) === undefined)
    );
  }

  /** The nodes that are not voters yet. */
  get nonVoters(): string[] {
    return [...this.replacedIdByJoiningNode.keys()];
  }

  /** Resolves when the node is down and its data is deleted. */
  async removeNode(nodeId: string, removalKind: RemovalKind): Promise<void> {
    const { kill } = this.options;
    const memberId = this.readMemberId(nodeId);
    if (removalKind === 'removed' && memberId !== undefined) {
      this.leavingNodes.add(nodeId);
      await this.retryUntil(async (client) => {
        await client.members.remove(memberId, { timeoutMs: callTimeoutMs });
        return true;
      });
    }
    await kill(nodeId);
    this.replacedIdByJoiningNode.set(nodeId, removalKind === 'removed' ? undefined : memberId);
    this.leavingNodes.delete(nodeId);
    removeData(this.nodeById(nodeId));
  }

  /** Starts the node if it is down, and resolves when it is a voter. */
  async join(nodeId: string): Promise<void> {
    const { signal } = this.abortController;
    await this.retryUntil(async (client) => {
      // The process may have exited because no member responded to its join.
      this.options.start(nodeId);
      const memberId = this.readMemberId(nodeId);
      if (memberId === undefined) return false;
      const members = await client.members.list({ timeoutMs: callTimeoutMs });
      return members.some(({ id, role }) => id === memberId && role === 'voter');
    });
    if (!signal.aborted) this.replacedIdByJoiningNode.delete(nodeId);
  }

  /** Abandons all joins, because their cluster no longer exists. */
  abandonJoins(): void {
    this.abortController.abort();
    this.abortController = new AbortController();
    this.leavingNodes.clear();
    this.replacedIdByJoiningNode.clear();
  }

  async stop(): Promise<void> {
    this.abortController.abort();
    await (await this.client)?.close();
  }

  /** Retries `attempt` through any cluster fault until it returns true. */
  private async retryUntil(attempt: (client: KvorumClient) => Promise<boolean>): Promise<void> {
    const { nodes, tls } = this.options;
    const { signal } = this.abortController;
    const endpoints = nodes.map(({ address }) => address);
    this.client ??= connect({ endpoints, tls: toTlsProvider(tls), endpointsOnly: true, lazy: true });
    const client = await this.client;
    while (!signal.aborted) {
      try {
        if (await attempt(client)) return;
      } catch (error) {
        if (!KvorumError.is(error)) throw error;
      }
      await abortableSleep(retryMs, signal);
    }
  }

  /** The member ID in the node's data directory, or `undefined` if it does not belong to a cluster. */
  private readMemberId(nodeId: string): string | undefined {
    return readLocalMemberAt(this.nodeById(nodeId).dataDirectory)?.nodeId;
  }

  private nodeById(nodeId: string): ChaosNode {
    const node = this.options.nodes.find(({ id }) => id === nodeId);
    if (node === undefined) throw new Error(`there is no node ${nodeId}`);
    return node;
  }
}
