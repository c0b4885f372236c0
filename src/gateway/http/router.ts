// Finds the route of a request to the HTTP API.

import { formatKey } from '../../client/internal.js';
import { unsupportedHeaders } from './headers.js';
import { ParameterParser } from './parameters.js';
import { HttpError } from './problem.js';
import { pathParameterName, type Route } from './route.js';
import { checkPath } from './target.js';

/** A route with what is computed from it once. */
export interface Endpoint {
  readonly route: Route;
  readonly parser: ParameterParser;
  readonly rejectedHeaders: readonly string[];
}

/** The routes of one path. For a path with a parameter, `pathPrefix` and `pathSuffix` surround it. */
interface Resource {
  readonly pathPrefix: string;
  readonly pathSuffix: string | undefined;
  readonly allowsSlashes: boolean;
  readonly endpointsByMethod: Map<string, Endpoint>;
}

export interface RouteMatch {
  readonly endpoint: Endpoint;
  /** The path's parameter, still percent-encoded; empty if it has none. */
  readonly pathParameter: string;
}

export class Router {
  private readonly resources: Resource[];

  constructor(routes: readonly Route[]) {
    const byPath = new Map<string, Resource>();
    for (const route of routes) {
      const name = pathParameterName(route);
      const [pathPrefix = '', pathSuffix] = route.path.split(/\{\w+\}/);
      const resource = byPath.get(route.path) ?? {
        pathPrefix,
        pathSuffix,
        allowsSlashes: name === 'key',
        endpointsByMethod: new Map(),
      };
      byPath.set(route.path, resource);
      resource.endpointsByMethod.set(route.method, {
        route,
        parser: new ParameterParser(route.parameters, name),
        rejectedHeaders: route.method === 'GET' ? [] : unsupportedHeaders(route.headers ?? []),
      });
    }
    this.resources = [...byPath.values()];
  }

  /** Throws for an unsafe or unknown path, and for a method that the path does not have. */
  match(method: string, path: string): RouteMatch {
    checkPath(path);
    for (const resource of this.resources) {
      const pathParameter = matchPathParameter(path, resource);
      if (pathParameter === undefined) continue;
      const endpoint = resource.endpointsByMethod.get(method === 'HEAD' ? 'GET' : method);
      if (endpoint !== undefined) return { endpoint, pathParameter };
      const allow = [...resource.endpointsByMethod.keys()].join(', ').replace('GET', 'GET, HEAD');
      const message = `${formatKey(path)} does not support ${method}; its methods are ${allow}`;
      throw new HttpError(405, 'INVALID_ARGUMENT', message, { allow });
    }
    const message = `${formatKey(path)} is not a route; /v1/openapi.json lists the routes`;
    throw new HttpError(404, 'UNKNOWN_ROUTE', message);
  }
}

function matchPathParameter(path: string, { pathPrefix, pathSuffix, allowsSlashes }: Resource): string | undefined {
  if (pathSuffix === undefined) return path === pathPrefix ? '' : undefined;
  if (!path.startsWith(pathPrefix) || !path.endsWith(pathSuffix)) return undefined;
  const value = path.slice(pathPrefix.length, path.length - pathSuffix.length);
  return value !== '' && (allowsSlashes || !value.includes('/')) ? value : undefined;
}
