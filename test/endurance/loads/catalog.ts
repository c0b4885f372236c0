// Paged lists and counts of a large range. Each numbered slot has exactly one key, which a transaction replaces now
// and then, so the size of every range is known at every revision.

import { randomInt } from 'node:crypto';
import type { KvorumClient } from '../../../src/client/index.js';
import { longLivedNodeId, type Rig } from '../rig.js';

export const catalogPrefix = 'catalog/';
export const slotCount = 20_000;
const keysPerBatch = 500;
const pageSize = 400;
const pagesPerList = 5;
/** Enough to take a node beyond the memory limit, if each count leaves its pages in native memory. */
const countsPerBurst = 1_200;
const countsInFlight = 8;

const startOf = (slot: number): string => `${catalogPrefix}${String(slot).padStart(5, '0')}/`;
const keyOf = (slot: number, edition: number): string => `${startOf(slot)}edition-${edition}-of-a-product-in-the-shop`;
const end = startOf(slotCount);

export class Catalog {
  /** The revision from which every slot has its key. */
  filledRevision = Infinity;
  private readonly rig: Rig;
  private readonly kv: KvorumClient;

  constructor(rig: Rig, kv: KvorumClient) {
    this.rig = rig;
    this.kv = kv;
  }

  async fill(): Promise<void> {
    let revision = 0;
    for (let first = 0; first < slotCount; first += keysPerBatch) {
      const puts = Array.from({ length: keysPerBatch }, (_, at) => ({ put: keyOf(first + at, 0), value: 'in stock' }));
      ({ revision } = await this.rig.retry(() => this.kv.batch(puts)));
    }
    this.filledRevision = revision;
  }

  async runLists(stop: AbortSignal): Promise<void> {
    let lists = 0;
    await this.rig.repeat(10_000, stop, async (round) => {
      await this.list(round);
      lists++;
    });
    const pages = `${pagesPerList} pages of ${pageSize} keys`;
    this.rig.confirm('paged lists', `${lists} lists of ${pages}, each complete and in order while its keys changed`);
  }

  async runCounts(stop: AbortSignal): Promise<void> {
    let counts = 0;
    await this.rig.repeat(3_000, stop, () => this.count(this.kv).then(() => counts++));
    this.rig.confirm('counts', `${counts} exact counts of about ${slotCount} keys`);
  }

  /** Counts without a pause on the node whose memory no restart resets. */
  async countInBurst(): Promise<void> {
    const { rig } = this;
    const endpoints = rig.control.nodes.filter(({ id }) => id === longLivedNodeId).map(({ address }) => address);
    const client = await rig.connect({ endpoints, endpointsOnly: true });
    for (let at = 0; at < countsPerBurst; at += countsInFlight)
      await Promise.all(Array.from({ length: countsInFlight }, () => this.count(client)));
    await client.close();
    rig.confirm('counts', `${countsPerBurst} in a burst on ${longLivedNodeId}`);
  }

  private async count(client: KvorumClient): Promise<void> {
    const first = randomInt(slotCount / 10);
    const found = await this.rig.retry(() => client.count({ start: startOf(first), end, readFrom: 'nearest' }));
    if (found !== slotCount - first) throw new Error(`counted ${found} keys from slot ${first} of ${slotCount}`);
  }

  /** Between two pages, it replaces a key of the list. The later pages must still have the old one. */
  private async list(round: number): Promise<void> {
    const { rig, kv } = this;
    const size = pageSize * pagesPerList;
    const changed = size + (round % (slotCount - size));
    const edition = Math.floor(round / (slotCount - size));
    const first = changed - size + 1;
    const { revision } = await rig.retry(() => kv.getWithRevision(catalogPrefix));
    const keys: string[] = [];
    for (let page = 0; page < pagesPerList; page++) {
      const options = { start: startOf(first), end, after: keys.at(-1), limit: pageSize, revision };
      const entries = await rig.retry(() => kv.range({ ...options, readFrom: 'nearest' }).all());
      keys.push(...entries.map(({ keyText }) => keyText));
      if (page > 0) continue;
      const steps = [{ delete: keyOf(changed, edition) }, { put: keyOf(changed, edition + 1), value: 'in stock' }];
      await rig.retry(() => kv.batch(steps));
    }
    const wrong = keys.findIndex((key, at) => !key.startsWith(startOf(first + at)));
    if (wrong >= 0) throw new Error(`a list at revision ${revision} has ${keys[wrong]} for slot ${first + wrong}`);
    if (keys.at(-1) !== keyOf(changed, edition))
      throw new Error(`a list at revision ${revision} ends in ${keys.at(-1)}, not ${keyOf(changed, edition)}`);
  }
}
