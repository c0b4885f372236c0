// Runs three nodes and the four services as child processes, with a link for each path between them.

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Child } from './child.js';
import { Link } from './link.js';

export class Deployment {
  links = [];
  /** How often each outside call was made, by its name and idempotency key. */
  calls = new Map();
  /** The processes that are being replaced. */
  #leaving = [];
  #directory = mkdtempSync(join(tmpdir(), 'kvorum-shop-'));

  constructor(onCrash) {
    const onCall = (call) => this.calls.set(call, (this.calls.get(call) ?? 0) + 1);
    const children = (names, script) =>
      names.map((name) => new Child(name, new URL(script, import.meta.url), onCrash, onCall));
    this.nodes = children(['n1', 'n2', 'n3'], './node.js');
    this.services = children(['user', 'order', 'inventory', 'payment'], '../services/main.js');
  }

  /** Resolves with the cluster's endpoints once every node listens. */
  async startNodes(verbose) {
    const endpoints = await this.#linksToNodes('outside');
    await Promise.all(
      this.nodes.map(async (node, index) => {
        // Each node has its own addresses for its peers, so that one pair can be cut.
        const members = [];
        for (const peer of this.nodes) {
          const address = peer === node ? endpoints[index] : await this.#link(node.name, peer);
          members.push({ id: peer.name, address });
        }
        await node.start({ members, dataDirectory: join(this.#directory, node.name), verbose });
      }),
    );
    return endpoints;
  }

  /** Resolves with the user that each service connected as, once all of them listen. */
  startServices(tokens, settings) {
    return Promise.all(
      this.services.map(async (service) => {
        const address = await this.#link('callers', service);
        const endpoints = await this.#linksToNodes(service.name);
        return (await service.start({ ...settings, address, endpoints, token: tokens[service.name] })).user;
      }),
    );
  }

  /** A rolling restart: each service gets a new process, and the old one stops once the new one is registered. */
  async restartServices() {
    this.#leaving = this.services;
    this.services = this.#leaving.map(({ name, script, onCrash, onCall }) => new Child(name, script, onCrash, onCall));
    await Promise.all(
      this.#leaving.map(async (old, index) => {
        const service = this.services[index];
        await service.start({ ...old.settings, address: await this.#link('callers', service) });
        await service.registered;
        await old.stop();
        this.links
          .splice(
            this.links.findIndex(({ to }) => to === old),
            1,
          )[0]
          .close();
      }),
    );
  }

  /** Kills every process and deletes the data. */
  async stop() {
    await Promise.all([...this.#leaving, ...this.services, ...this.nodes].map((child) => child.kill()));
    rmSync(this.#directory, { recursive: true, force: true, maxRetries: 5 });
  }

  #linksToNodes(from) {
    return Promise.all(this.nodes.map((node) => this.#link(from, node)));
  }

  async #link(from, to) {
    const link = await Link.open(from, to);
    this.links.push(link);
    return link.address;
  }
}
