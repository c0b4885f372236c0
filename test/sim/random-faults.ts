// Injects random faults into test clusters.

import type { Prng } from '../../src/base/prng.js';
import type { TestCluster } from '../../src/testing/index.js';

/** Injects faults until `untilMs`, and then heals everything. */
export async function injectFaults(c: TestCluster, random: Prng, untilMs: number): Promise<void> {
  await injectFault(c, random, untilMs);
  c.heal();
  for (const node of c.nodes) {
    const { state } = c.status(node);
    if (state === 'down') c.restart(node);
    if (state === 'paused') c.resume(node);
  }
}

/** Injects faults until `untilMs`, and leaves them in place. */
export async function injectFault(c: TestCluster, random: Prng, untilMs: number): Promise<void> {
  while (c.now < untilMs) {
    await c.advance(random.integer(0, 400));
    disturb(c, random);
  }
}

/** Injects or undoes one fault. At most a minority is unavailable at a time. */
function disturb(c: TestCluster, random: Prng): void {
  const away = c.nodes.filter((node) => c.status(node).state !== 'running');
  const node = random.pick(c.nodes);
  const { state } = c.status(node);
  if (state === 'down') c.restart(node);
  else if (state === 'paused') c.resume(node);
  else {
    const mayFail = away.length < (c.nodes.length - 1) / 2;
    switch (random.integer(0, 6)) {
      case 0:
        if (mayFail) c.crash(node);
        return;
      case 1:
        if (mayFail) c.kill(c.leader ?? node);
        return;
      case 2:
        if (mayFail) c.pause(node);
        return;
      case 3:
        c.partition(
          [node, 'c1'],
          c.nodes.filter((other) => other !== node),
        );
        return;
      case 4:
        c.cut(node, random.pick(c.nodes.filter((other) => other !== node)));
        return;
      default:
        c.heal();
    }
  }
}
