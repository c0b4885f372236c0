// The examples that connect the kit to other systems. Each is killed midway. They share one cluster, and each
// suite starts its own server on loopback.

import { afterAll, beforeAll } from 'vitest';
import { cleanUpAll } from '../e2e/processes.js';
import { kafkaSuite } from './examples/kafka.js';
import { postgresSuite } from './examples/postgres.js';
import { rabbitmqSuite } from './examples/rabbitmq.js';
import { Rig } from './examples/rig.js';
import { describeWithProgram } from './programs.js';

const rig = new Rig();
beforeAll(() => rig.startCluster());
afterAll(cleanUpAll);

describeWithProgram('rabbitmq-server', 'examples/rabbitmq', (path) => rabbitmqSuite(rig, path));
describeWithProgram('kcat', 'examples/kafka', (path) => kafkaSuite(rig, path));
describeWithProgram('postgres', 'examples/postgres', (path) => postgresSuite(rig, path));
