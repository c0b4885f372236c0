// The named schemas of the OpenAPI document, and those of the responses that several routes share.

import { z } from 'zod';

export const components = z.registry<{ id: string }>();

/** Makes the schema a component of the OpenAPI document. Generated clients name a type after it. */
export function openApiComponent<Schema extends z.ZodType>(id: string, schema: Schema): Schema {
  components.add(schema, { id });
  return schema;
}

export function componentRef(id: string): string {
  return `#/components/schemas/${id}`;
}

export const countSchema = z.int().min(0);

export const keyFields = {
  key: z.string().optional().describe('The key, if it is UTF-8.'),
  keyBase64: z.string().optional().describe('The key, if it is not UTF-8.'),
};

const entryFields = {
  ...keyFields,
  value: z.string().nullable().optional().describe('The value, if it is UTF-8. Null for a delete.'),
  valueBase64: z.string().optional().describe('The value, if it is not UTF-8.'),
  createRevision: countSchema,
  modRevision: countSchema,
  version: countSchema,
  leaseId: countSchema.describe('0 if the key has no lease.'),
};

export const entrySchema = openApiComponent('Entry', z.object(entryFields));

export const eventSchema = openApiComponent(
  'Event',
  z.object({
    kind: z.enum(['put', 'delete']),
    revision: countSchema,
    ...entryFields,
    previous: entrySchema.optional(),
  }),
);

export const writeResultSchema = openApiComponent(
  'WriteResult',
  z.object({
    revision: countSchema,
    deleted: countSchema.optional().describe('For a delete: the number of keys that it deleted.'),
    succeeded: z.boolean().optional().describe('Present if the request has an Idempotency-Key.'),
  }),
);

export const problemSchema = openApiComponent(
  'Problem',
  z.object({
    type: z.string(),
    title: z.string(),
    status: z.int(),
    detail: z.string().describe('A message for people. Programs should use code and outcome instead.'),
    code: z.string(),
    outcome: z
      .enum(['none', 'unknown', 'applied'])
      .describe('Whether this request took effect. It says nothing about earlier attempts.'),
    retryable: z.boolean().describe('Whether the same request may succeed later and is safe to send.'),
  }),
);
