// The declaration of a route. The router validates requests against it, and the OpenAPI document is generated
// from it, so the two cannot disagree.

import type { z } from 'zod';
import type { ApiRequest } from '../../base/http.js';
import type { Backend, BackendCallOptions } from '../backend.js';
import type { HeaderName } from './headers.js';
import type { ParsedParameters, ParameterSchemas } from './parameters.js';
import type { Reply } from './reply.js';

/** A validated request. */
export interface RouteContext<Parameters = unknown, Body = unknown> {
  readonly backend: Backend;
  readonly request: ApiRequest;
  /** It has no signal: a write continues when its caller disconnects. */
  readonly callOptions: BackendCallOptions;
  readonly parameters: Parameters;
  /** The body as it was sent. */
  readonly bodyBytes: Uint8Array;
  /** The body after validation, if it is JSON. */
  readonly jsonBody: Body;
}

export interface ResponseSpec {
  readonly description: string;
  /** Must be registered with `openApiComponent`. An error status has the schema of a problem. */
  readonly schema?: z.ZodType;
  /** For a body that is not JSON. */
  readonly mediaType?: string;
}

export interface Route<S extends ParameterSchemas = ParameterSchemas, Body = unknown> {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  /** With at most one `{name}`, which may contain slashes only if it is `{key}`. */
  readonly path: string;
  readonly operationId: string;
  readonly summary: string;
  readonly description?: string;
  /** The parameters of the path and the query. */
  readonly parameters: S;
  readonly headers?: readonly HeaderName[];
  /** The body holds the credentials, so the request's own are ignored, and no error quotes the body. */
  readonly isLogin?: true;
  /** Without `schema`, the body is bytes. A JSON body that is empty counts as `{}`. */
  readonly body?: { readonly bytesMax: number; readonly schema?: z.ZodType<Body> };
  /** By status. Errors that any route can have are not listed. */
  readonly responses: Readonly<Record<number, ResponseSpec>>;
  /** Whether a request other than GET changes nothing, so that `handle` may run twice. Default false. */
  isReadOnly?(context: RouteContext<ParsedParameters<S>, Body>): boolean;
  handle(context: RouteContext<ParsedParameters<S>, Body>): Promise<Reply>;
}

/** Infers the types of the handler's parameters and body from the schemas. */
export function defineRoute<S extends ParameterSchemas, Body = undefined>(declared: Route<S, Body>): Route {
  return declared as Route;
}

export function pathParameterName({ path }: Route): string | undefined {
  return /\{(\w+)\}/.exec(path)?.[1];
}
