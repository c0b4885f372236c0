// The route table of the HTTP API.

import { z } from 'zod';
import { buildOpenApiDocument } from '../openapi.js';
import { jsonReply, type Json } from '../reply.js';
import { defineRoute, type Route } from '../route.js';
import { openApiComponent } from '../schemas.js';
import { accessRoutes } from './access.js';
import { changesRoute } from './changes.js';
import { clusterRoutes } from './cluster.js';
import { keyRoutes } from './keys.js';
import { kitOverviewRoutes } from './kit-overview.js';
import { kitWorkRoutes } from './kit-work.js';
import { kitRoutes } from './kit.js';
import { leaseRoutes } from './leases.js';
import { lockListRoute } from './lock-list.js';
import { lockRoutes } from './locks.js';
import { loginRoutes } from './login.js';
import { rangeRoutes } from './ranges.js';
import { revisionsRoute } from './revisions.js';
import { rightsRoutes } from './rights.js';
import { tokenRoutes } from './tokens.js';
import { transactionRoute } from './transactions.js';
import { treeRoute } from './tree.js';
import { ttlRoutes } from './ttl.js';
import { usageRoute } from './usage.js';
import { watchRoute } from './watch.js';

let cachedDocument: Json | undefined;

const openApiRoute = defineRoute({
  method: 'GET',
  path: '/v1/openapi.json',
  operationId: 'getOpenApi',
  summary: 'Describe this API',
  parameters: {},
  responses: { 200: { description: 'This document.', schema: openApiComponent('OpenApi', z.looseObject({})) } },
  handle: () => Promise.resolve(jsonReply((cachedDocument ??= buildOpenApiDocument(routes)))),
});

/** The router tries the paths in this order. */
export const routes: readonly Route[] = [
  ...keyRoutes,
  ...ttlRoutes,
  transactionRoute,
  ...rangeRoutes,
  treeRoute,
  revisionsRoute,
  watchRoute,
  changesRoute,
  ...leaseRoutes,
  ...lockRoutes,
  lockListRoute,
  ...clusterRoutes,
  usageRoute,
  ...loginRoutes,
  ...accessRoutes,
  ...tokenRoutes,
  ...rightsRoutes,
  ...kitRoutes,
  ...kitOverviewRoutes,
  ...kitWorkRoutes,
  openApiRoute,
];
