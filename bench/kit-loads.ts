// The loads of `npm run bench:run -- kit` on kvorum, and what they share with those of the other systems.

import { z } from 'zod';
import type { NodeProcess } from '../src/cli/bench/processes.js';
import type { Kvorum } from '../src/client/index.js';
import { log, task, type TaskHandler } from '../src/kit/index.js';

export const inFlight = 64;
export const payload = { text: 'x'.repeat(245) };
export const Payload = z.object({ text: z.string() });

export interface KitLoad {
  readonly name: string;
  /** The servers whose CPU time counts, besides that of this process. */
  processes(): readonly NodeProcess[];
  /** Runs before `run`, and is not measured. */
  prepare?(count: number): Promise<unknown>;
  run(count: number): Promise<unknown>;
}

export const median = (numbers: number[]): number => numbers.sort((a, b) => a - b)[numbers.length >> 1] ?? NaN;

/** Calls `act` `count` times from `inFlight` callers. */
export async function repeat(count: number, act: (n: number, caller: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const call = async (_: unknown, caller: number): Promise<void> => {
    while (next < count) await act(next++, caller);
  };
  await Promise.all(Array.from({ length: inFlight }, call));
}

/** `done` resolves once `tick` has been called `count` times. */
export function countdown(count: number): { readonly tick: () => void; readonly done: Promise<void> } {
  let left = count;
  let finish: () => void = () => undefined;
  const done = new Promise<void>((resolve) => (finish = resolve));
  return { tick: () => void (--left === 0 && finish()), done };
}

/** Waits until no task below `prefix` is claimed. */
export async function untilCommitted(kv: Kvorum, prefix: string): Promise<void> {
  while ((await kv.range({ prefix: `${prefix}run/`, limit: 1 }).all()).length > 0) await kv.clock.sleep(2);
}

export function kvorumLoads(kv: Kvorum, nodes: readonly NodeProcess[]): KitLoad[] {
  let prefixes = 0;
  const newPrefix = (): string => `bench${prefixes++}/`;
  const append = async (prefix: string, count: number): Promise<string> => {
    const events = log(kv, prefix, { Event: Payload });
    const versions = new Array<number>(inFlight).fill(0);
    let last = '';
    await repeat(count, async (_, caller) => {
      const expected = versions[caller] ?? 0;
      const { version, position } = await events.append(`s${caller}`, [{ type: 'Event', data: payload }], {
        expected,
      });
      versions[caller] = version;
      if (position > last) last = position;
    });
    return last;
  };
  const work = async (count: number, handler: TaskHandler<unknown, unknown>, groupCount?: number): Promise<void> => {
    const jobs = task(kv, newPrefix(), { input: Payload });
    await repeat(count, (n) =>
      jobs.start(payload, groupCount === undefined ? {} : { group: `tenant${n % groupCount}` }),
    );
    const { tick, done } = countdown(count);
    const worker = jobs.work(async (input, context) => (await handler(input, context), tick()), {
      parallel: inFlight,
    });
    await done;
    await untilCommitted(kv, jobs.prefix);
    await worker.close();
  };
  let followed = { prefix: '', position: '' };
  const value = JSON.stringify(payload);
  const loads: Omit<KitLoad, 'processes'>[] = [
    { name: 'put', run: (count) => repeat(count, (n) => kv.put(`puts${prefixes}/${n}`, value)) },
    { name: 'append', run: (count) => append(newPrefix(), count) },
    {
      name: 'followed event',
      async prepare(count) {
        const prefix = newPrefix();
        followed = { prefix, position: await append(prefix, count) };
      },
      async run() {
        const follower = log(kv, followed.prefix, { Event: Payload }).follow('bench', {
          Event: ({ id }, { tx }) => tx.put(`seen/${id}`, ''),
        });
        await follower.reached(followed.position, { timeoutMs: 3_600_000 });
        await follower.close();
      },
    },
    { name: 'task', run: (count) => work(count, () => undefined) },
    { name: 'task in 1,000 groups', run: (count) => work(count, () => undefined, 1_000) },
    {
      name: 'saga',
      run: (count) =>
        work(count, async (_, { step }) => {
          for (const name of 'abc') await step(name, { run: () => 1, undo: () => undefined });
        }),
    },
  ];
  return loads.map((load) => ({ ...load, processes: () => nodes }));
}
