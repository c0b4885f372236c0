// The lease routes. The node renews no lease by itself: a lease lives only as long as its caller renews it.

import { z } from 'zod';
import { KvorumError } from '../../../base/errors.js';
import { inspectionMethod } from '../../../client/internal.js';
import type { Guard, RenewLeasesOperation } from '../../../kv/commands.js';
import type { LeaseSummary } from '../../../wire/clients/responses.js';
import type { Backend, Command } from '../../backend.js';
import { revokeOrdinaryLease } from '../../lease-revocation.js';
import { parseGuard } from '../headers.js';
import { allowFloatNotation } from '../json-body.js';
import { callParameters, flagSchema, integerSchema, keySchema, leaseIdSchema, ttlMsSchema } from '../parameters.js';
import { jsonReply, keyToJson, type Json } from '../reply.js';
import { defineRoute, type Route } from '../route.js';
import { countSchema, keyFields, openApiComponent, writeResultSchema } from '../schemas.js';
import { toClientOptions } from './writes.js';

const pageSize = 1_000;
const bodyBytesMax = 1_048_576;
const notFoundResponse = { description: 'The lease has expired, was revoked or was never granted.' };
const limitSchema = integerSchema(1, pageSize).optional().describe('The size of the page. Default 1,000.');
const idParameters = { id: leaseIdSchema, ...callParameters };

const leaseSummaryFields = {
  id: leaseIdSchema,
  ttlMs: countSchema,
  remainingMs: countSchema,
  keys: countSchema.describe('The number of keys that are attached to the lease.'),
  holdsTtlKeys: z.boolean().optional().describe('True for a TTL lease, which keys with a TTL share. Otherwise absent.'),
};
const ownerSchema = openApiComponent(
  'LeaseOwner',
  z.object({
    user: z.string(),
    address: z.string().optional().describe('The address of the last renewal, if a node remembers it.'),
    renewedAgoMs: countSchema.optional(),
  }),
);
const leaseSchema = openApiComponent('Lease', z.object({ id: leaseIdSchema, ttlMs: countSchema.optional() }));
const leaseListSchema = openApiComponent(
  'LeaseList',
  z.object({
    leases: z.array(
      openApiComponent('LeaseReport', z.object({ ...leaseSummaryFields, owner: ownerSchema.optional() })),
    ),
    more: z.boolean(),
  }),
);
const leaseDetailsSchema = openApiComponent(
  'LeaseDetails',
  z.object({
    ...leaseSummaryFields,
    attached: z.array(openApiComponent('Key', z.object(keyFields))),
    more: z.boolean(),
  }),
);

function leaseToJson(backend: Backend, { leaseId: id, ttlMs: ttl, remainingMs, keyCount: keys }: LeaseSummary): Json {
  return { id, ttlMs: ttl, remainingMs, keys, holdsTtlKeys: backend.isTtlLease(id) ? true : undefined };
}

function buildCommand(operation: RenewLeasesOperation, guard: Guard | undefined): Extract<Command, { kind: 'write' }> {
  return guard === undefined ? { kind: 'write', operation } : { kind: 'write', operation, guard };
}

export const leaseRoutes: readonly Route[] = [
  defineRoute({
    method: 'POST',
    path: '/v1/leases',
    operationId: 'grantLease',
    summary: 'Grant a lease',
    parameters: callParameters,
    headers: ['Kvorum-Guard'],
    body: {
      bytesMax: bodyBytesMax,
      schema: openApiComponent('GrantLease', z.strictObject({ ttlMs: allowFloatNotation(ttlMsSchema) })),
    },
    responses: { 200: { description: 'The lease. Renew it about every third of its TTL.', schema: leaseSchema } },
    async handle(context) {
      const { backend, callOptions, request, jsonBody } = context;
      const options = { ...toClientOptions(context, parseGuard(request.headers)), ttlMs: jsonBody.ttlMs };
      const id = await backend.withClient(callOptions.principal, (client) => client.grantLease(options));
      return jsonReply({ id, ttlMs: jsonBody.ttlMs });
    },
  }),
  defineRoute({
    method: 'GET',
    path: '/v1/leases',
    operationId: 'listLeases',
    summary: "List the caller's leases, by id",
    parameters: {
      after: integerSchema(0).optional().describe('The last id of the previous page.'),
      limit: limitSchema,
      kind: z
        .enum(['ordinary', 'ttl'], 'must be ordinary or ttl')
        .optional()
        .describe('Only ordinary leases, or only TTL leases. Default: both.'),
      owners: flagSchema('Adds the owner of each lease. Under access control, it needs root.'),
      ...callParameters,
    },
    responses: { 200: { description: 'One page of leases.', schema: leaseListSchema } },
    async handle({ backend, callOptions, parameters }) {
      const query = {
        kind: 'leases',
        after: parameters.after ?? 0,
        limit: parameters.limit ?? pageSize,
        scanLimits: { leaseKind: parameters.kind },
      } as const;
      const { leases, more } = await backend.query(query, callOptions);
      const { principal, timeoutMs } = callOptions;
      const ids = leases.map(({ leaseId }) => leaseId);
      const owners =
        parameters.owners === true
          ? await backend.withClient(principal, (client) =>
              client[inspectionMethod]({ timeoutMs }).readLeaseOwners(ids),
            )
          : undefined;
      const described = leases.map((lease) => ({ ...leaseToJson(backend, lease), owner: owners?.get(lease.leaseId) }));
      return jsonReply({ leases: described, more });
    },
  }),
  defineRoute({
    method: 'GET',
    path: '/v1/leases/{id}',
    operationId: 'getLease',
    summary: 'Read a lease and list its keys',
    parameters: {
      ...idParameters,
      after: keySchema.optional().describe('The last key of the previous page.'),
      limit: limitSchema,
    },
    responses: { 200: { description: 'The lease.', schema: leaseDetailsSchema }, 404: notFoundResponse },
    async handle({ backend, callOptions, parameters }) {
      const page = { after: parameters.after ?? '', limit: parameters.limit ?? pageSize };
      const found = await backend.query({ kind: 'leaseKeys', leaseId: parameters.id, ...page }, callOptions);
      const attached = found.keys.map((one) => keyToJson(one.key));
      return jsonReply({ ...leaseToJson(backend, found), attached, more: found.more });
    },
  }),
  defineRoute({
    method: 'DELETE',
    path: '/v1/leases/{id}',
    operationId: 'revokeLease',
    summary: 'Revoke a lease and delete its keys',
    description: 'A TTL lease is refused with 400, because it may also hold the keys of other callers.',
    parameters: idParameters,
    headers: ['Kvorum-Guard'],
    responses: { 200: { description: 'The lease was revoked.', schema: writeResultSchema }, 404: notFoundResponse },
    async handle({ backend, callOptions, request, parameters }) {
      const guard = parseGuard(request.headers);
      const { count: deleted, revision } = await revokeOrdinaryLease(backend, parameters.id, callOptions, guard);
      return jsonReply({ deleted, revision }, revision);
    },
  }),
  defineRoute({
    method: 'POST',
    path: '/v1/leases/{id}/keep',
    operationId: 'keepLease',
    summary: 'Restart the TTL of a lease',
    parameters: idParameters,
    headers: ['Kvorum-Guard'],
    body: { bytesMax: bodyBytesMax, schema: openApiComponent('KeepLease', z.strictObject({})) },
    responses: { 200: { description: 'The lease was renewed.', schema: leaseSchema }, 404: notFoundResponse },
    async handle({ backend, callOptions, request, parameters }) {
      const { id } = parameters;
      const command = buildCommand({ kind: 'keepLeases', leaseIds: [id] }, parseGuard(request.headers));
      const { count: renewed, revision, leases } = await backend.execute(command, callOptions);
      // A renewal waits for no read. A node that has not applied the grant yet reports the time that remains.
      const ttlMs = backend.findLeaseTtlMs(id) ?? leases?.[0]?.remainingMs;
      if (renewed > 0) return jsonReply({ id, ttlMs }, revision);
      const message = `lease ${id} not found (expired, revoked, never granted, owned by another user, or with keys that this user may not write), or it is a TTL lease, which cannot be renewed: change the key's TTL instead`;
      throw new KvorumError('LEASE_NOT_FOUND', message);
    },
  }),
];
