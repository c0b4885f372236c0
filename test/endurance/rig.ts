// What the loads, events and checks of a run share: access to the cluster, bounded waits, and the requirements.

import { setMaxListeners } from 'node:events';
import { readFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { get } from 'node:https';
import { text } from 'node:stream/consumers';
import { abortableSleep } from '../../src/chaos/clock.js';
import type { NodeControl } from '../../src/chaos/control.js';
import { formatElapsedTime } from '../../src/chaos/format.js';
import type { ProgramControl } from '../../src/chaos/programs.js';
import type { ScenarioContext } from '../../src/chaos/scenario.js';
import { connect, KvorumError, type ConnectOptions, type KvorumClient } from '../../src/client/index.js';
import type { Form } from './forms.js';
import type { Requirement, Requirements } from './requirements.js';

/** The limit of every wait. It is far above any outage of the run, so that a busy machine does not reach it. */
export const waitMsMax = 150_000;
const callTimeoutMs = 60_000;
const pollMs = 250;

/** The node that no event restarts after the upgrade, because a restart would hide a leak. */
export const longLivedNodeId = 'n1';

export interface RigOptions {
  readonly form: Form;
  readonly requirements: Requirements;
  /** Holds the files that the programs share. */
  readonly shopDirectory: string;
  /** Ends the chaos run early. */
  readonly interrupt: () => void;
}

export class Rig {
  readonly form: Form;
  readonly shopDirectory: string;
  readonly chaos: ScenarioContext;
  readonly control: NodeControl;
  readonly programs: ProgramControl;
  /** Aborted when the run ends. */
  readonly signal: AbortSignal;
  private readonly options: RigOptions;
  private readonly startNs: number;
  private readonly endController = new AbortController();
  private readonly clients: KvorumClient[] = [];

  constructor(chaos: ScenarioContext, options: RigOptions) {
    if (chaos.control === undefined || chaos.programs === undefined) throw new Error('the run needs its own nodes');
    this.chaos = chaos;
    this.options = options;
    this.form = options.form;
    this.shopDirectory = options.shopDirectory;
    this.control = chaos.control;
    this.programs = chaos.programs;
    this.signal = AbortSignal.any([chaos.signal, this.endController.signal]);
    setMaxListeners(0, this.signal);
    this.startNs = chaos.clock.nowNs();
  }

  get elapsedMs(): number {
    return (this.chaos.clock.nowNs() - this.startNs) / 1e6;
  }

  get addresses(): string[] {
    return this.control.nodes.map(({ address }) => address);
  }

  /** The current certificates of the root user. */
  get tlsFiles(): { ca: Buffer; cert: Buffer; key: Buffer } {
    const read = (name: 'ca' | 'cert' | 'key'): Buffer => readFileSync(String(this.chaos.tls?.[name]));
    return { ca: read('ca'), cert: read('cert'), key: read('key') };
  }

  log(message: string): void {
    console.log(`${formatElapsedTime(this.elapsedMs)} ${message}`);
  }

  confirm(name: Requirement, evidence: string): void {
    if (this.signal.aborted) return;
    this.log(`${name}: ${evidence}`);
    this.options.requirements.confirm(name, evidence);
  }

  violate(name: Requirement, message: string): void {
    this.log(`FAILED ${name}: ${message}`);
    this.options.requirements.violate(name, `at ${formatElapsedTime(this.elapsedMs)}: ${message}`);
  }

  /** Records a violation and ends the run. Errors after its end are consequences, and are ignored. */
  fail(name: Requirement, message: string): void {
    if (this.signal.aborted) return;
    this.violate(name, message);
    this.endController.abort();
    this.options.interrupt();
  }

  /** Runs `work`, whose failure violates the requirement. Never rejects. */
  async guard(name: Requirement, work: () => Promise<unknown>): Promise<void> {
    try {
      if (!this.signal.aborted) await work();
    } catch (error) {
      this.fail(name, error instanceof Error ? error.message : String(error));
    }
  }

  /** Rejects when the run ends, as all waits do. */
  async sleep(delayMs: number): Promise<void> {
    await abortableSleep(delayMs, this.signal);
    this.signal.throwIfAborted();
  }

  /** Calls `step` with a pause after each call, until `stop` is aborted. */
  async repeat(intervalMs: number, stop: AbortSignal, step: (round: number) => Promise<unknown>): Promise<void> {
    for (let round = 0; !stop.aborted; round++) {
      await step(round);
      await abortableSleep(intervalMs, stop);
    }
  }

  async until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
    const deadlineMs = this.elapsedMs + waitMsMax;
    while (!(await condition())) {
      if (this.elapsedMs > deadlineMs) throw new Error(`waited ${waitMsMax / 1_000} s in vain for ${what}`);
      await this.sleep(pollMs);
    }
  }

  /** Waits until every node is a running voter, and one leads. */
  async untilHealthy(): Promise<void> {
    const { observer, clock } = this.chaos;
    const { control } = this;
    const nowNs = clock.nowNs();
    const areRunning = (): boolean => control.nodes.every(({ id }) => observer.isHealthy(id, nowNs));
    await this.until('a healthy cluster', () => areRunning() && !control.nonVoters.length && !!observer.leader);
  }

  /** Retries an idempotent call through the errors that faults cause. */
  async retry<T>(call: () => Promise<T>): Promise<T> {
    for (let failingMs = 0; ;) {
      const startMs = this.elapsedMs;
      try {
        return await call();
      } catch (error) {
        // A call may have waited for minutes before it failed, as for a saga during a rollback.
        failingMs += Math.min(this.elapsedMs - startMs, callTimeoutMs) + pollMs;
        const isTransient = KvorumError.is(error) && (error.retryable || error.outcome === 'unknown');
        if (!isTransient || failingMs > waitMsMax) throw error;
        await this.sleep(pollMs);
      }
    }
  }

  /** Connects as the root user, bypassing the proxies. `close` closes the client. */
  async connect(options: ConnectOptions = {}): Promise<KvorumClient> {
    const tls = () => this.chaos.tls ?? {};
    const client = await connect({ endpoints: this.addresses, tls, lazy: true, timeoutMs: callTimeoutMs, ...options });
    if (this.signal.aborted) await client.close();
    else this.clients.push(client);
    return client;
  }

  request(address: string, path: string, headers: Record<string, string>, signal: AbortSignal) {
    return new Promise<IncomingMessage>((resolve, reject) => {
      get(`https://${address}${path}`, { ...this.tlsFiles, headers, signal, agent: false }, resolve).on(
        'error',
        reject,
      );
    });
  }

  /** Returns the body, or `undefined` if the node does not serve the request now. */
  async fetchText(address: string, path: string): Promise<string | undefined> {
    try {
      const response = await this.request(address, path, {}, AbortSignal.timeout(5_000));
      const body = await text(response);
      return response.statusCode === 200 ? body : undefined;
    } catch {
      return undefined;
    }
  }

  async close(): Promise<void> {
    this.endController.abort();
    await Promise.all(this.clients.splice(0).map((client) => client.close()));
  }
}
