// Starts private RabbitMQ, Kafka and PostgreSQL servers on free loopback ports, in temporary directories.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, existsSync, realpathSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import amqp from 'amqplib';
import pg from 'pg';
import { onCleanup, startProgram, temporaryDirectory, untilPrints } from '../../e2e/processes.js';
import { freePorts } from '../../ports.js';
import { until } from '../../waiting.js';
import { kill } from './rig.js';

export interface Server {
  readonly address: string;
  stop(): Promise<void>;
}

export async function startRabbitmq(path: string): Promise<Server> {
  // Debian's command is a wrapper that switches to the user and the directories of the system service.
  const wrapped = join(dirname(path), '../lib/rabbitmq/bin/rabbitmq-server');
  const directory = temporaryDirectory();
  const [port, epmdPort, distributionPort] = await freePorts(3);
  writeFileSync(join(directory, 'plugins'), '[].');
  // Started here, because RabbitMQ would start an epmd that outlives it.
  const epmd = startProgram('epmd', ['-d', '-address', '127.0.0.1', '-port', `${epmdPort}`]);
  await untilPrints(epmd, /epmd running/);
  const server = startProgram(existsSync(wrapped) ? wrapped : path, [], {
    cwd: directory,
    environment: {
      HOME: directory,
      ERL_EPMD_ADDRESS: '127.0.0.1',
      ERL_EPMD_PORT: `${epmdPort}`,
      ERL_AFLAGS: '-start_epmd false -kernel inet_dist_use_interface {127,0,0,1}',
      RABBITMQ_NODENAME: 'test@localhost',
      RABBITMQ_NODE_IP_ADDRESS: '127.0.0.1',
      RABBITMQ_NODE_PORT: `${port}`,
      RABBITMQ_DIST_PORT: `${distributionPort}`,
      RABBITMQ_CONF_ENV_FILE: join(directory, 'none'),
      RABBITMQ_CONFIG_FILE: join(directory, 'none'),
      RABBITMQ_ADVANCED_CONFIG_FILE: join(directory, 'none.config'),
      RABBITMQ_ENABLED_PLUGINS_FILE: join(directory, 'plugins'),
      RABBITMQ_MNESIA_BASE: join(directory, 'data'),
      RABBITMQ_LOG_BASE: join(directory, 'log'),
      // With this, the script replaces itself with the server, so killing the child kills the server.
      RABBITMQ_ALLOW_INPUT: 'true',
      RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: '-noinput +S 1:1 +stbt u',
    },
  });
  await untilPrints(server, /Starting broker\.\.\. completed/);
  const address = `amqp://127.0.0.1:${port}`;
  await until(async () => (await amqp.connect(address)).close().then(() => true), 'RabbitMQ to listen');
  return { address, stop: () => kill(server).then(() => kill(epmd)) };
}

/** librdkafka's mock cluster, which lives as long as this producer waits for input. */
export async function startMockKafka(kcat: string): Promise<Server> {
  const args = ['-P', '-b', 'unused', '-t', 'unused', '-X', 'test.mock.num.brokers=1'];
  const server = startProgram(kcat, args, { keepsInput: true });
  const address = /127\.0\.0\.1:\d+/;
  await untilPrints(server, address);
  return { address: address.exec(server.stderr())?.[0] ?? '', stop: () => kill(server) };
}

export async function startPostgres(path: string): Promise<Server & { crash(): Promise<void> }> {
  const directory = temporaryDirectory();
  // PostgreSQL refuses to run as root.
  const nobody = process.getuid?.() === 0 ? { uid: 65_534, gid: 65_534 } : undefined;
  if (nobody !== undefined) chownSync(directory, nobody.uid, nobody.gid);
  let output = '';
  function run(program: string, args: readonly string[]): { stop(): Promise<void>; ended: Promise<unknown[]> } {
    const options = { cwd: directory, ...nobody };
    const child = spawn(join(dirname(realpathSync(path)), program), ['-D', directory, ...args], options);
    child.stdout.resume();
    child.stderr.on('data', (text) => (output += text));
    const ended = once(child, 'close');
    // SIGQUIT ends all of the server's processes without a checkpoint, so the next start is a crash recovery.
    const stop = async (): Promise<void> => void (child.kill('SIGQUIT'), await ended);
    onCleanup(stop);
    return { stop, ended };
  }
  const [code] = await run('initdb', ['--no-sync', '--no-locale', '-E', 'UTF8', '-A', 'trust', '-U', 'test']).ended;
  if (code !== 0) throw new Error(`initdb failed: ${output}`);

  const [port] = await freePorts(1);
  const address = `postgres://test@127.0.0.1:${port}/postgres`;
  async function start(): Promise<() => Promise<void>> {
    const settings = ['-c', 'max_prepared_transactions=16', '-c', 'fsync=off'];
    const { stop } = run('postgres', ['-h', '127.0.0.1', '-p', `${port}`, '-k', '', ...settings]);
    const responds = async (): Promise<boolean> => {
      const client = new pg.Client(address);
      await client.connect();
      return client.end().then(() => true);
    };
    await until(responds, 'PostgreSQL to listen', () => output);
    return stop;
  }
  let stop = await start();
  const crash = async (): Promise<void> => {
    await stop();
    stop = await start();
  };
  return { address, stop: () => stop(), crash };
}
