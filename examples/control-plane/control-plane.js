// The control plane of an API with many tenants: API keys, rate limits, metering, webhooks and nightly invoices.

import { hash, randomBytes } from 'node:crypto';
import { once, rateLimiter, task } from 'kvorum/kit';
import { z } from 'zod';

const minuteMs = 60_000;
const hourMs = 60 * minuteMs;
const centsPerEvent = 2;

// An id is part of key prefixes, so it must not contain their separator.
const TenantId = z.string().regex(/^[a-z0-9-]{1,40}$/);
const Tenant = z.object({
  name: z.string().min(1).max(200),
  webhookUrl: z.url({ protocol: /^https?$/ }),
  callsPerMinute: z.int().min(1).default(600),
  isClosed: z.boolean().default(false),
});

/** A request that is refused, with its HTTP status. */
export class Refusal extends Error {
  constructor(status, message, headers = {}) {
    super(message);
    Object.assign(this, { status, headers });
  }
}

const dayOf = (timeMs) => new Date(timeMs).toISOString().slice(0, 10);

export class ControlPlane {
  #kv;
  #tenants;
  #apiKeys;
  #apiKeyView;
  #limiter;
  #requests;
  #webhooks;
  #billing;

  static async open(kv) {
    const plane = new ControlPlane(kv);
    plane.#apiKeyView = await plane.#apiKeys.live();
    return plane;
  }

  constructor(kv) {
    this.#kv = kv;
    this.#tenants = kv.collection('tenants/', Tenant).indexed('tenants-by/', {
      name: { key: ({ name }) => [name.toLowerCase()] },
    });
    this.#apiKeys = kv.collection('api-keys/', z.object({ tenant: TenantId })).indexed('api-keys-by/', {
      tenant: { key: ({ tenant }) => [tenant] },
    });
    this.#limiter = rateLimiter(kv, 'rates/', { limit: 600, windowMs: minuteMs });
    this.#requests = once(kv, 'requests/');
    this.#webhooks = task(kv, 'webhooks/', {
      input: z.object({ type: z.string(), data: z.json() }),
      timeoutMs: 10_000,
      backoffMs: [5_000, minuteMs, 10 * minuteMs, hourMs, 4 * hourMs, 12 * hourMs],
    });
    this.#billing = task(kv, 'billing/', { input: z.null() });
  }

  /** Creates or changes a tenant. */
  async putTenant(id, settings) {
    TenantId.parse(id);
    const tenant = Tenant.omit({ isClosed: true }).parse(settings);
    // The schedule comes first, so that a crash cannot leave a tenant that is never billed.
    await this.#billing.schedule(id, { cron: '0 1 * * *', input: null, group: id, catchUp: 31 });
    await this.#tenants.update(id, (entry) => {
      if (entry?.value.isClosed) throw new Refusal(409, `the tenant ${id} is being deleted`);
      return tenant;
    });
  }

  /** Returns a new API key. Only its hash is stored. */
  async createApiKey(tenant) {
    const apiKey = randomBytes(24).toString('base64url');
    await this.#kv.transact(async (tx) => {
      if (!(await this.#activeTenant(tx, tenant))) throw new Refusal(404, `there is no tenant ${tenant}`);
      await this.#apiKeys.in(tx).put(hash('sha256', apiKey), { tenant });
    });
    return apiKey;
  }

  /** Returns a page of the tenants whose names begin with `search`, and the number of all such tenants. */
  async listTenants({ search = '', after, limit = 50 } = {}) {
    const prefix = search.toLowerCase();
    const { entries, next, revision } = await this.#tenants.page('name', { prefix, after, limit });
    const count = await this.#tenants.countBy('name', { prefix, revision });
    return { count, tenants: entries.map(({ id, value }) => ({ id, ...value })), next };
  }

  async listInvoices(tenant) {
    const entries = await this.#kv.range({ prefix: `accounts/${TenantId.parse(tenant)}/invoices/` }).all();
    return entries.map((entry) => entry.json());
  }

  /** Deletes a tenant and all its data. After an error, call it again. */
  async deleteTenant(id) {
    TenantId.parse(id);
    // Each transaction that writes for a tenant reads its record, so none commits after this update.
    await this.#tenants.update(id, (entry) => entry && { ...entry.value, isClosed: true });
    for await (const apiKey of this.#apiKeys.rangeBy('tenant', { equals: [id] })) await this.#apiKeys.delete(apiKey.id);
    await this.#billing.purge({ group: id });
    await this.#webhooks.purge({ group: id });
    await this.#requests.purge(`${id}/`);
    await this.#limiter.reset(id);
    await this.#kv.delete({ prefix: `accounts/${id}/` });
    await this.#tenants.delete(id);
  }

  /** The tenants' API: meters an event and sends it to the tenant's webhook, once for each `eventId`. */
  async publish(apiKey, eventId, data) {
    const unknownKey = () => new Refusal(401, 'the API key is not valid');
    // Unlike `get`, `fetch` also finds a key that another instance has created a moment ago.
    const id = (await this.#apiKeyView.fetch(hash('sha256', apiKey)))?.value.tenant;
    const tenant = id && (await this.#tenants.get(id))?.value;
    if (!tenant || tenant.isClosed) throw unknownKey();

    const { allowed, retryAfterMs } = await this.#limiter.take(id, { limit: tenant.callsPerMinute });
    if (!allowed) throw new Refusal(429, 'too many calls', { 'retry-after': Math.ceil(retryAfterMs / 1_000) });

    await this.#requests(`${id}/${eventId}`, data, async (tx) => {
      if (!(await this.#activeTenant(tx, id))) throw unknownKey();
      tx.increment(`accounts/${id}/usage/${dayOf(this.#kv.clock.wallMs())}`);
      await this.#webhooks.in(tx).start({ type: 'event', data }, { group: id });
    });
  }

  /** Starts the workers, which send webhooks through `fetch` and write invoices. Returns a function that stops them. */
  async work(fetch, onError) {
    // Tenants take turns, and one with a slow receiver can occupy only four of the slots.
    await this.#webhooks.limit({ perGroup: { running: 4 } });
    const workers = [
      this.#webhooks.work((message, context) => this.#deliver(fetch, message, context), { parallel: 32 }),
      this.#billing.work((_, context) => this.#invoice(context), { parallel: 8 }),
    ];
    for (const worker of workers) worker.on('error', onError);
    return () => Promise.all(workers.map((worker) => worker.close()));
  }

  async #deliver(fetch, message, { id, group, tx, signal }) {
    const tenant = await this.#activeTenant(tx, group);
    if (!tenant) return;
    const response = await fetch(tenant.webhookUrl, {
      method: 'POST',
      headers: { 'content-type': 'application/json', 'webhook-id': id },
      body: JSON.stringify(message),
      redirect: 'manual',
      signal,
    });
    await response.body?.cancel();
    if (!response.ok) throw new Error(`the receiver of ${group} responded with status ${response.status}`);
  }

  /** Bills the usage before the day of this run. A run that is late still has its own day. */
  async #invoice({ group, scheduledMs, tx }) {
    if (!(await this.#activeTenant(tx, group))) return;
    const day = dayOf(scheduledMs);
    const usage = await tx.range({ start: `accounts/${group}/usage/`, end: `accounts/${group}/usage/${day}` });
    const events = usage.reduce((sum, counter) => sum + Number(counter.text()), 0);
    for (const { key } of usage) tx.delete(key);
    const invoice = { day, events, cents: events * centsPerEvent };
    tx.put(`accounts/${group}/invoices/${day}`, JSON.stringify(invoice));
    if (events > 0) await this.#webhooks.in(tx).start({ type: 'invoice', data: invoice }, { group, priority: 1 });
  }

  async #activeTenant(tx, id) {
    const tenant = (await this.#tenants.in(tx).get(id))?.value;
    return tenant?.isClosed ? undefined : tenant;
  }
}
