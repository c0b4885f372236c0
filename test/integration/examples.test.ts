// The examples that put nginx and GraphQL in front of the kit. Each is killed midway. They share one cluster.

import { afterAll, beforeAll, describe } from 'vitest';
import { cleanUpAll } from '../e2e/processes.js';
import { graphqlSuite } from './examples/graphql.js';
import { nginxSuite } from './examples/nginx.js';
import { Rig } from './examples/rig.js';
import { describeWithProgram } from './programs.js';

const rig = new Rig();
beforeAll(() => rig.startCluster());
afterAll(cleanUpAll);

describeWithProgram('nginx', 'examples/nginx', (path) => nginxSuite(rig, path));
describe('examples/graphql', () => graphqlSuite(rig));
