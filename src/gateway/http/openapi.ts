// Generates the OpenAPI 3.1 document from the route table.

import { z } from 'zod';
import { assertDefined } from '../../base/assert.js';
import { packageVersion } from '../../server/version.js';
import { headerDescriptions } from './headers.js';
import type { Json } from './reply.js';
import { pathParameterName, type ResponseSpec, type Route } from './route.js';
import { components, problemSchema, componentRef } from './schemas.js';

const conversionOptions = {
  io: 'input',
  // Without a format, generators for Java and Go choose 32 bits, which revisions and lease ids exceed.
  override: ({ jsonSchema }: { jsonSchema: Json }): void => {
    if (jsonSchema['type'] === 'integer') jsonSchema['format'] = 'int64';
  },
} as const;

const binarySchema = { type: 'string', format: 'binary' };

const responseHeaders = {
  'Kvorum-Revision': {
    description: 'The revision that the request read or wrote; otherwise the latest that the node has applied.',
    schema: { type: 'integer', format: 'int64' },
  },
};
const entityTagHeader = {
  ETag: { description: "The key's modRevision in double quotes.", schema: { type: 'string' } },
};

/** The errors of every route. They are listed by status, so that generated clients can tell them from results. */
const commonErrors: Readonly<Record<number, string>> = {
  400: 'The request is invalid.',
  401: 'The caller is not authenticated.',
  403: 'The caller may not do this.',
  413: 'A key, a value or the body is too large.',
  421: 'The Host is not a name of this cluster.',
  429: 'The node is overloaded, or other writers kept changing the same data. Retry after a delay.',
  500: 'The node has failed.',
  503: 'The node cannot serve the request now. Retry on another node.',
};
const commonWriteErrors: Readonly<Record<number, string>> = {
  ...commonErrors,
  408: 'The body arrived too slowly.',
  409: 'The guard does not hold. Nothing was changed.',
  415: 'The body has an unsupported type or encoding.',
  504: 'The write may or may not have been applied. After any other error it was not.',
  507: 'The disk or the quota is full.',
};

export function buildOpenApiDocument(routes: readonly Route[]): Json {
  const paths: Record<string, Json> = {};
  for (const route of routes) (paths[route.path] ??= {})[route.method.toLowerCase()] = describeOperation(route);
  const { schemas } = z.toJSONSchema(components, { ...conversionOptions, uri: componentRef });
  return {
    openapi: '3.1.0',
    info: {
      title: 'kvorum',
      version: packageVersion,
      description: 'A strongly consistent key-value store. Every node serves every route.',
      license: { name: 'Apache-2.0', identifier: 'Apache-2.0' },
    },
    servers: [{ url: '/' }],
    // The empty requirement stands for a client certificate, and for a cluster without access control.
    security: [{ bearer: [] }, {}],
    paths,
    components: {
      securitySchemes: { bearer: { type: 'http', scheme: 'bearer' } },
      responses: Object.fromEntries(
        Object.entries(commonWriteErrors).map(([status, meaning]) => [`Error${status}`, problemResponse(meaning)]),
      ),
      schemas: Object.fromEntries(Object.entries(schemas).map(([id, schema]) => [id, embedSchema(schema)])),
    },
  };
}

/** Removes the keywords that belong only at the root of a schema file. */
function embedSchema(schema: object): Json {
  return Object.fromEntries(Object.entries(schema).filter(([name]) => name !== '$schema' && name !== '$id'));
}

function describeOperation(route: Route): Json {
  const { operationId, summary, description, headers = [], body } = route;
  const parameters = Object.entries(route.parameters).map(([name, schema]) => {
    const { description: meaning, ...type } = embedSchema(z.toJSONSchema(schema, conversionOptions));
    const location = name === pathParameterName(route) ? 'path' : 'query';
    return {
      name,
      in: location,
      required: !(schema instanceof z.ZodOptional),
      description: meaning,
      schema: type,
    };
  });
  const headerParameters = headers.map((name) => ({
    name,
    in: 'header',
    required: false,
    description: headerDescriptions[name],
    schema: { type: 'string' },
  }));
  const responses = Object.entries(route.responses).map(([status, spec]) => [
    status,
    Number(status) >= 400 ? problemResponse(spec.description) : describeResponse(route, spec),
  ]);
  const errors = Object.keys(route.method === 'GET' ? commonErrors : commonWriteErrors).map((status) => [
    status,
    { $ref: `#/components/responses/Error${status}` },
  ]);
  return {
    operationId,
    summary,
    description,
    parameters: [...parameters, ...headerParameters],
    requestBody: body && { required: true, content: describeContent(body.schema, 'application/octet-stream') },
    responses: Object.fromEntries([...errors, ...responses]),
  };
}

function describeResponse({ method, path }: Route, { description, schema, mediaType }: ResponseSpec): Json {
  const hasTag = path.startsWith('/v1/kv') && method !== 'DELETE';
  const headers = { ...responseHeaders, ...(hasTag ? entityTagHeader : {}) };
  return { description, headers, content: describeContent(schema, mediaType) };
}

function problemResponse(description: string): Json {
  const content = { 'application/problem+json': { schema: schemaReference(problemSchema) } };
  return { description, headers: responseHeaders, content };
}

/** JSON if there is a schema, otherwise bytes or text of `mediaType`. */
function describeContent(schema: z.ZodType | undefined, mediaType: string | undefined): Json | undefined {
  if (schema !== undefined) return { 'application/json': { schema: schemaReference(schema) } };
  if (mediaType === undefined) return undefined;
  return { [mediaType]: { schema: mediaType.startsWith('text/') ? { type: 'string' } : binarySchema } };
}

function schemaReference(schema: z.ZodType): Json {
  return { $ref: componentRef(assertDefined(components.get(schema), 'the name of a schema').id) };
}
