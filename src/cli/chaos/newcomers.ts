// Members come and go under chaos: a node is taken away with all its data, and gets a place among the members
// again as a new one, by the command that an operator types. Must keep at it until the node votes, or is told
// to stop: a run ends with as many votes as it began with.

import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { pause } from '../../chaos/clock.js';
import type { ChaosNode, Departure } from '../../chaos/control.js';
import { readAgain } from '../../chaos/credentials.js';
import { connect, KvorumError, type KvorumClient, type TlsOptions } from '../../client/index.js';
import { makeJoinToken, ownFolderAt } from '../../server/local-folder.js';

export interface NewcomersOptions {
  readonly nodes: readonly ChaosNode[];
  readonly tls: TlsOptions | undefined;
  /** Where everybody finds a node that has joined. */
  addressOf(nodeId: string): string;
  /** Starts its process, if it is down. */
  start(nodeId: string): void;
  /** Resolves when the process is gone. */
  kill(nodeId: string): Promise<void>;
}

/** Between two looks, or tries. */
const againMs = 200;
const callTimeoutMs = 5_000;

/** Of a node that is down, with the notes about it. */
export function removeData({ dataDirectory, chaosFolder }: ChaosNode): void {
  rmSync(dataDirectory, { recursive: true, force: true, maxRetries: 5 });
  for (const name of readdirSync(chaosFolder)) {
    if (name.endsWith('.note')) rmSync(join(chaosFolder, name));
  }
}

export class Newcomers {
  private readonly options: NewcomersOptions;
  /** Replaced when the cluster is gone that all were to join. */
  private ending = new AbortController();
  private readonly leaving = new Set<string>();
  /** Those that have no vote at the moment, with the member whose place each takes, if that is still one. */
  private readonly joining = new Map<string, string | undefined>();
  private client: Promise<KvorumClient> | undefined;

  constructor(options: NewcomersOptions) {
    this.options = options;
  }

  /** More flags for the process of a node: with them it joins, as long as it is part of no cluster. */
  flagsOf(nodeId: string): string[] {
    const { nodes, addressOf } = this.options;
    if (!this.joining.has(nodeId) || this.memberId(nodeId) !== undefined) return [];
    const replaces = this.joining.get(nodeId);
    const others = nodes.filter(({ id }) => id !== nodeId);
    const member = others.find(({ id }) => this.memberId(id) !== undefined);
    if (member === undefined) return [];
    return [
      ...['--join', others.map(({ address }) => address).join()],
      ...['--token', makeJoinToken(member.dataDirectory), '--address', addressOf(nodeId)],
      ...(replaces === undefined ? [] : ['--replace', replaces]),
    ];
  }

  /** Whether its process may end by itself: it was removed, or nobody could let it in. */
  mayEnd(nodeId: string): boolean {
    return this.leaving.has(nodeId) || (this.joining.has(nodeId) && this.memberId(nodeId) === undefined);
  }

  /** The nodes that have no vote at the moment. */
  get withoutVote(): string[] {
    return [...this.joining.keys()];
  }

  /** Resolves when the node is down and has no data any more. */
  async takeAway(nodeId: string, departure: Departure): Promise<void> {
    const { kill } = this.options;
    const memberId = this.memberId(nodeId);
    if (departure === 'removed' && memberId !== undefined) {
      this.leaving.add(nodeId);
      await this.until(async (client) => {
        await client.members.remove(memberId, { timeoutMs: callTimeoutMs });
        return true;
      });
    }
    await kill(nodeId);
    this.joining.set(nodeId, departure === 'removed' ? undefined : memberId);
    this.leaving.delete(nodeId);
    removeData(this.nodeOf(nodeId));
  }

  /** Starts the node if it is down; resolves when it has joined and votes. */
  async join(nodeId: string): Promise<void> {
    const { signal } = this.ending;
    await this.until(async (client) => {
      // Nobody may have been there to let it in.
      this.options.start(nodeId);
      const memberId = this.memberId(nodeId);
      if (memberId === undefined) return false;
      const members = await client.members.list({ timeoutMs: callTimeoutMs });
      return members.some(({ id, role }) => id === memberId && role === 'voter');
    });
    if (!signal.aborted) this.joining.delete(nodeId);
  }

  /** The cluster that they were to join is gone. */
  forget(): void {
    this.ending.abort();
    this.ending = new AbortController();
    this.leaving.clear();
    this.joining.clear();
  }

  async stop(): Promise<void> {
    this.ending.abort();
    await (await this.client)?.close();
  }

  /** Tries again and again, past all that happens to the cluster. */
  private async until(attempt: (client: KvorumClient) => Promise<boolean>): Promise<void> {
    const { nodes, tls } = this.options;
    const { signal } = this.ending;
    const endpoints = nodes.map(({ address }) => address);
    this.client ??= connect({ endpoints, tls: readAgain(tls), endpointsOnly: true, lazy: true });
    const client = await this.client;
    while (!signal.aborted) {
      try {
        if (await attempt(client)) return;
      } catch (error) {
        if (!KvorumError.is(error)) throw error;
      }
      await pause(againMs, signal);
    }
  }

  /** By its folder; `undefined`: it is part of no cluster. */
  private memberId(nodeId: string): string | undefined {
    return ownFolderAt(this.nodeOf(nodeId).dataDirectory)?.nodeId;
  }

  private nodeOf(nodeId: string): ChaosNode {
    const node = this.options.nodes.find(({ id }) => id === nodeId);
    if (node === undefined) throw new Error(`there is no node ${nodeId}`);
    return node;
  }
}
