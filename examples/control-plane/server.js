// Serves the control plane over HTTP, and runs its workers. Start as many instances as you like.
//
//   ADMIN_TOKEN=... node server.js [PORT]

import { hash, timingSafeEqual } from 'node:crypto';
import Fastify from 'fastify';
import { connect, KvorumError } from 'kvorum';
import { z } from 'zod';
import { ControlPlane, Refusal } from './control-plane.js';

const adminToken = process.env.ADMIN_TOKEN;
if (!adminToken) throw new Error('set ADMIN_TOKEN to the secret that the routes under /admin require');

const kv = await connect();
const plane = await ControlPlane.open(kv);
const stopWorkers = await plane.work(fetch, (error) => console.error(error.message));
const app = Fastify({ bodyLimit: 65_536 });

const bearerOf = (request) => request.headers.authorization?.replace(/^Bearer /i, '') ?? '';
const digest = (text) => hash('sha256', text, 'buffer');
const Listing = z.object({ search: z.string(), after: z.string(), limit: z.coerce.number().int().min(1).max(200) });
const statusByCode = { INVALID_ARGUMENT: 400, CONFLICT: 409, COMPACTED: 410, TOO_LARGE: 413 };

app.setErrorHandler((error, _, reply) => {
  if (error instanceof Refusal) return reply.code(error.status).headers(error.headers).send({ error: error.message });
  if (error instanceof z.ZodError) return reply.code(400).send({ error: z.prettifyError(error) });
  if (!KvorumError.is(error)) throw error;
  console.error(error.message);
  return reply.code(error.retryable ? 503 : (statusByCode[error.code] ?? 503)).send({ error: error.code });
});

app.put('/events/:id', async (request, reply) => {
  await plane.publish(bearerOf(request), request.params.id, z.json().parse(request.body));
  return reply.code(202).send();
});

await app.register(
  async (admin) => {
    admin.addHook('onRequest', async (request) => {
      const isAdmin = timingSafeEqual(digest(bearerOf(request)), digest(adminToken));
      if (!isAdmin) throw new Refusal(401, 'the admin token is not valid');
    });
    admin.get('/tenants', ({ query }) => plane.listTenants(Listing.partial().parse(query)));
    admin.put('/tenants/:id', ({ params, body }) => plane.putTenant(params.id, body));
    admin.delete('/tenants/:id', ({ params }) => plane.deleteTenant(params.id));
    admin.post('/tenants/:id/keys', ({ params }) => plane.createApiKey(params.id));
    admin.get('/tenants/:id/invoices', ({ params }) => plane.listInvoices(params.id));
  },
  { prefix: '/admin' },
);

process.once('SIGTERM', async () => {
  await Promise.all([app.close(), stopWorkers()]);
  await kv.close();
});
console.log(`listening on ${await app.listen({ host: '127.0.0.1', port: Number(process.argv[2] ?? 4000) })}`);
