// The HTTP API's part of the public surface: routes, parameters, statuses, headers and JSON fields.

import { buildOpenApiDocument } from '../../src/gateway/http/openapi.js';
import { routes } from '../../src/gateway/http/routes/index.js';

interface Schema {
  readonly $ref?: string;
  readonly properties?: Record<string, Schema>;
  readonly items?: Schema;
  readonly anyOf?: Schema[];
  readonly oneOf?: Schema[];
  readonly allOf?: Schema[];
}

interface Message {
  readonly headers?: object;
  readonly content?: Record<string, { readonly schema?: Schema }>;
}

interface Operation {
  readonly operationId: string;
  readonly parameters?: { readonly in: string; readonly name: string }[];
  readonly requestBody?: Message;
  readonly responses: Record<string, Message>;
}

const { paths, components } = buildOpenApiDocument(routes) as unknown as {
  paths: Record<string, Record<string, Operation>>;
  components: { schemas: Record<string, Schema> };
};

export function httpSurface(): string[] {
  return Object.entries(paths).flatMap(([path, operations]) =>
    Object.entries(operations).flatMap(([method, operation]) => {
      const route = `http ${method.toUpperCase()} ${path}`;
      return [route, ...describeOperation(operation).map((line) => `${route} ${line}`)];
    }),
  );
}

function describeOperation({ operationId, parameters = [], requestBody, responses }: Operation): string[] {
  // All errors share one body, whose codes the report lists separately.
  const results = Object.entries(responses).filter(([status]) => Number(status) < 400);
  return [
    `id ${operationId}`,
    ...parameters.map((parameter) => `${parameter.in} ${parameter.name}`),
    ...describeMessage(requestBody ?? {}).map((line) => `body ${line}`),
    ...results.flatMap(([status, response]) => [
      status,
      ...describeMessage(response).map((line) => `${status} ${line}`),
    ]),
  ];
}

function describeMessage({ headers = {}, content = {} }: Message): string[] {
  return [
    ...Object.keys(headers).map((name) => `header ${name}`),
    ...Object.entries(content).flatMap(([type, { schema }]) => [type, ...fieldPaths(schema, '', [])]),
  ];
}

/** `enclosing` holds the references being expanded, so that a recursive schema ends. */
function fieldPaths(schema: Schema | undefined, prefix: string, enclosing: readonly string[]): string[] {
  if (schema === undefined) return [];
  const { $ref, properties = {}, items, anyOf = [], oneOf = [], allOf = [] } = schema;
  if ($ref !== undefined) {
    if (enclosing.includes($ref)) return [];
    return fieldPaths(components.schemas[$ref.split('/').at(-1) ?? ''], prefix, [...enclosing, $ref]);
  }
  return [
    ...Object.entries(properties).flatMap(([name, field]) => [
      `${prefix}.${name}`,
      ...fieldPaths(field, `${prefix}.${name}`, enclosing),
    ]),
    ...fieldPaths(items, `${prefix}[]`, enclosing),
    ...[...anyOf, ...oneOf, ...allOf].flatMap((variant) => fieldPaths(variant, prefix, enclosing)),
  ];
}
