// What the suites of the examples share: one cluster, and ways to run and kill an example.

import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { z } from 'zod';
import type { KvorumClient } from '../../../src/client/index.js';
import { log } from '../../../src/kit/index.js';
import { startCluster, startProgram, untilPrints, type RunningCommand, type TestCluster } from '../../e2e/processes.js';
import { aWhile, until } from '../../waiting.js';

export const examples = fileURLToPath(new URL('../../../examples', import.meta.url));

type Environment = Readonly<Record<string, string>>;

/** The first request to kvorum or to the other server that contains `marker`, and whether it arrives. */
export interface CrashPoint {
  readonly to: 'kvorum' | 'server';
  readonly marker: string;
  readonly request: 'lost' | 'delivered';
}

export class Rig {
  nodes!: TestCluster;
  #running: RunningCommand[] = [];

  async startCluster(): Promise<void> {
    this.nodes = await startCluster();
  }

  get kv(): KvorumClient {
    return this.nodes.client;
  }

  /** `command` is a script below examples/, and its arguments. */
  start([script = '', ...args]: readonly string[], environment: Environment = {}): RunningCommand {
    const running = startProgram(process.execPath, [join(examples, script), ...args], {
      environment: { ...this.nodes.environment, ...environment },
    });
    this.#running.push(running);
    return running;
  }

  /** Runs an example until it reaches `point`, and kills it with SIGKILL. */
  async crash(command: readonly string[], environment: Environment, point: CrashPoint): Promise<void> {
    const running = this.start(command, {
      ...environment,
      NODE_OPTIONS: `--import ${new URL('crash.js', import.meta.url).href}`,
      CRASH_POINT: JSON.stringify(point),
    });
    await untilPrints(running, /reached the crash point/);
    // Time for the receiver to act on a delivered request, or for a faulty example to go on without a response.
    await aWhile(300);
    await kill(running);
  }

  /** Kills every example that is still running. */
  async killAll(): Promise<void> {
    await Promise.all(this.#running.splice(0).map(kill));
  }

  /** Returns the data of all events of these types that the log has now, in order. */
  async eventsOf<Data>(prefix: string, ...types: string[]): Promise<Data[]> {
    const each = <Value>(value: Value) => Object.fromEntries(types.map((type) => [type, value]));
    const events = new Map<string, Data>();
    const follower = log(this.kv, prefix, each(z.any())).follow(
      `test-${crypto.randomUUID()}`,
      each(({ position, data }: { position: string; data: Data }) => void events.set(position, data)),
    );
    await follower.started;
    await until(async () => (await follower.status()).lag === 0, `the events of ${prefix}`);
    await follower.close();
    return [...events.values()];
  }

  /** Waits until a log has at least `count` events. */
  async untilEvents(prefix: string, count: number): Promise<void> {
    const stored = (): Promise<number> => this.kv.count({ prefix: `${prefix}e/` });
    await until(async () => (await stored()) >= count, `${count} events in ${prefix}`, stored);
  }
}

export async function kill({ child, result }: RunningCommand): Promise<void> {
  child.kill('SIGKILL');
  await result;
}

/** The numbers from `first` to `last`. */
export function numbers(first: number, last: number): number[] {
  return Array.from({ length: last - first + 1 }, (_, index) => first + index);
}
