// Two clients of npm's etcd3 that log in with a password once: one only watches, and one only holds a lease. Their
// streams never log in again, so they outlive the lifetime of a login only if use extends it.

import { once } from 'node:events';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { pipeline } from 'node:stream';
import { connect } from 'node:tls';
import { Etcd3 } from 'etcd3';
import { formatDuration } from '../../../src/base/units.js';
import type { KvorumClient } from '../../../src/client/index.js';
import type { Rig } from '../rig.js';
import type { FeedSpan } from './event-streams.js';
import { FeedReader, feedPrefix } from './feed.js';

const [watcherUser, holderUser] = ['etcd-watcher', 'etcd-holder'];
const password = 'endurance';
const leasedKey = 'presence/holder';
const leaseTtlSeconds = 30;
const checkIntervalMs = 2_000;

export class EtcdClients {
  private readonly rig: Rig;
  private readonly kv: KvorumClient;
  private readonly sockets = new Set<Socket>();
  private hosts: string[] = [];
  /** When the later of the two clients logged in. */
  private loginMs = Infinity;
  private renewalCount = 0;

  constructor(rig: Rig, kv: KvorumClient) {
    this.rig = rig;
    this.kv = kv;
  }

  get areLoginsOld(): boolean {
    return this.rig.elapsedMs - this.loginMs > 1.02 * this.rig.form.loginTtlMs + 2 * checkIntervalMs;
  }

  /** Resolves when both clients have logged in. `ended` resolves after the feed has ended. */
  async start(span: FeedSpan, stop: AbortSignal): Promise<{ readonly ended: Promise<unknown> }> {
    const { rig } = this;
    this.hosts = await Promise.all(rig.addresses.map((address) => this.startTlsProxy(address)));
    const watching = await this.createClient(watcherUser, { prefix: feedPrefix, read: true });
    const holding = await this.createClient(holderUser, { prefix: leasedKey, read: true, write: true });
    const watched = rig.guard('etcd watcher', () => this.watch(watching, span));
    const held = rig.guard('etcd lease', () => this.holdLease(holding, stop));
    await rig.until('the logins of the etcd clients', async () => (await this.readLogins()).size === 2);
    this.loginMs = rig.elapsedMs;
    return { ended: Promise.all([watched, held, rig.guard('etcd logins', () => this.checkLogins(stop))]) };
  }

  /** Breaks the connections, so that the clients must present their logins again. */
  async reconnect(): Promise<void> {
    for (const socket of this.sockets) socket.destroy();
    const { renewalCount } = this;
    await this.rig.until('a renewal of the etcd lease', () => this.renewalCount > renewalCount);
  }

  /** etcd3 cannot reload certificates, so it connects through a proxy that does, as in a service mesh. */
  private async startTlsProxy(address: string): Promise<string> {
    const { rig, sockets } = this;
    const server = createServer((socket) => {
      const port = Number(address.split(':')[1]);
      const upstream = connect({ host: '127.0.0.1', port, ALPNProtocols: ['h2'], ...rig.tlsFiles });
      sockets.add(socket);
      pipeline(socket, upstream, socket, () => {
        sockets.delete(socket);
        socket.destroy();
        upstream.destroy();
      });
    });
    await once(server.listen({ host: '127.0.0.1', port: 0, signal: rig.signal }), 'listening');
    return `127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  private async createClient(name: string, grant: { prefix: string; read: true; write?: true }): Promise<Etcd3> {
    const { rig, kv, hosts } = this;
    await rig.retry(() => kv.access.putRole({ name, grants: [grant] }));
    await rig.retry(() => kv.access.putUser({ name, roles: [name], password }));
    // Without a pool of its own, a client would share the connections of the other.
    const grpcOptions = { 'grpc.max_receive_message_length': -1, 'grpc.use_local_subchannel_pool': 1 };
    return new Etcd3({ hosts, auth: { username: name, password }, grpcOptions });
  }

  private async watch(client: Etcd3, { after, lastRevision }: FeedSpan): Promise<void> {
    const reader = new FeedReader(this.rig, 'etcd watcher', 'the watcher');
    const watcher = client
      .watch()
      .prefix(feedPrefix)
      .startRevision(String(after + 1))
      .watcher();
    let connections = 0;
    watcher.on('connected', () => connections++);
    watcher.on('put', ({ key, value, version, mod_revision: revision }) => {
      reader.receive({ key: String(key), value: String(value), version: Number(version), revision: Number(revision) });
    });
    watcher.on('error', ({ message }) => reader.fail(`was cancelled: ${message}`));
    watcher.on('disconnected', ({ message }) => {
      if (message.includes('auth token')) reader.fail(`was refused: ${message}`);
      // etcd3 would resume after the last header's revision, and skip events if it was still catching up.
      watcher.request.start_revision = Math.max(after, reader.revision) + 1;
    });
    try {
      await reader.untilComplete(lastRevision);
    } finally {
      watcher.removeAllListeners().on('error', () => undefined);
      client.close();
    }
    this.rig.confirm(
      'etcd watcher',
      `${reader.eventCount} events over ${connections} streams, none missed or repeated`,
    );
  }

  private async holdLease(client: Etcd3, stop: AbortSignal): Promise<void> {
    const { rig, kv } = this;
    const lease = client.lease(leaseTtlSeconds);
    lease.on('lost', ({ message }) => rig.fail('etcd lease', `the lease was lost: ${message}`));
    lease.on('keepaliveFailed', (error: unknown) => {
      const { message } = error as Error;
      if (message.includes('auth token')) rig.fail('etcd lease', `a renewal was refused: ${message}`);
    });
    lease.on('keepaliveSucceeded', () => this.renewalCount++);
    try {
      await lease.put(leasedKey).value('here').exec();
      await rig.repeat(checkIntervalMs, stop, async () => {
        if ((await rig.retry(() => kv.get(leasedKey))) === undefined) throw new Error('the leased key was deleted');
      });
    } finally {
      lease.release();
      client.close();
    }
    rig.confirm('etcd lease', `its key existed throughout ${this.renewalCount} renewals`);
  }

  /** The ids of each user's valid logins. */
  private async readLogins(): Promise<Map<string, string[]>> {
    const tokens = await this.rig.retry(() => this.kv.access.tokens());
    const idsByUser = new Map<string, string[]>();
    for (const { id, user } of tokens) {
      if ([watcherUser, holderUser].includes(user)) idsByUser.set(user, [...(idsByUser.get(user) ?? []), id]);
    }
    return idsByUser;
  }

  /** The clients' survival proves nothing if they have logged in again. */
  private async checkLogins(stop: AbortSignal): Promise<void> {
    const { rig } = this;
    const first = [...(await this.readLogins()).values()].flat();
    await rig.repeat(checkIntervalMs, stop, async () => {
      for (const [user, ids] of await this.readLogins()) {
        if (ids.some((id) => !first.includes(id))) throw new Error(`${user} had to log in again`);
      }
    });
    const [age, lifetime] = [rig.elapsedMs - this.loginMs, rig.form.loginTtlMs].map(formatDuration);
    if (this.areLoginsOld) rig.confirm('etcd logins', `one login each served for ${age}; the lifetime is ${lifetime}`);
  }
}
