// Injects faults: it kills services, kills nodes and cuts links, all three at the same time.

import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';

const pick = (items) => items[randomInt(items.length)];

/** Injects each kind of fault at least once, and until `signal` aborts. Resolves when all have ended. */
export async function injectFaults({ nodes, services, links }, kv, signal, print) {
  let leaderId;
  kv.on('leader', (node) => (leaderId = node?.id));
  leaderId ??= (await kv.status()).nodes.find(({ role }) => role === 'leader')?.id;

  /** Prefers the leader, whose loss is the hardest case. */
  const pickNode = () => pick([...nodes, ...nodes.filter(({ name }) => name === leaderId)]);
  const label = ({ name }) => (name === leaderId ? `${name} (the leader)` : name);

  async function kill(child) {
    print(`kill ${label(child)}`);
    await child.kill();
    await sleep(randomInt(200, 1_000));
    await child.start();
  }

  async function cut(description, isAffected) {
    print(`cut ${description}`);
    const affected = links.filter(isAffected);
    for (const link of affected) link.cut();
    // Some cuts outlast the leases and the election timeout, and some do not.
    await sleep(randomInt(500, 3_500));
    for (const link of affected) link.heal();
  }

  const cuts = [
    (node = pickNode()) =>
      cut(`${label(node)} from all processes`, ({ from, to }) => from === node.name || to === node),
    ({ name } = pick(services)) => cut(`${name} from the cluster`, ({ from }) => from === name),
    (service = pick(services)) => cut(`${service.name} from its callers`, ({ to }) => to === service),
  ];

  async function repeat(pauseMsMax, fault) {
    let count = 0;
    for (;;) {
      const pauseMs = randomInt(500, count === 0 ? 3_000 : pauseMsMax);
      await sleep(pauseMs, undefined, { signal }).catch(() => undefined);
      if (signal.aborted && count > 0) return count;
      await fault(count++);
    }
  }

  const [serviceKills, nodeKills, linkCuts] = await Promise.all([
    repeat(8_000, () => kill(pick(services))),
    repeat(12_000, () => kill(pickNode())),
    repeat(5_000, (count) => cuts[count % cuts.length]()),
  ]);
  return { serviceKills, nodeKills, linkCuts };
}
