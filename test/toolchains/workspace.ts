// A temporary directory for installing and running programs from the npm registry, with a cluster for them to
// use.

import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { Prng } from '../../src/base/prng.js';
import { Proxy } from '../../src/local/proxy.js';
import {
  cleanUpAll,
  onCleanup,
  startCluster,
  startCommand,
  temporaryDirectory,
  untilPrints,
} from '../e2e/processes.js';
import { freePorts } from '../ports.js';

export const repository = fileURLToPath(new URL('../..', import.meta.url));

const execute = promisify(execFile);
const programMsMax = 15 * 60_000;

export interface Outcome {
  readonly name: string;
  /** The output, if it failed. */
  readonly problem?: string;
}

export class Workspace {
  readonly folder = temporaryDirectory();
  private environment = process.env;

  /**
   * Installs npm packages and prints their versions. Install scripts are disabled, so prebuilt binaries must
   * suffice.
   */
  async install(packages: readonly string[]): Promise<void> {
    console.error(`installing ${packages.join(', ')}`);
    writeFileSync(join(this.folder, 'package.json'), '{ "private": true }\n');
    await this.run(['npm', 'install', '--ignore-scripts', ...packages], this.folder);
    const path = [join(this.folder, 'node_modules', '.bin'), process.env['PATH']].join(delimiter);
    this.environment = {
      ...process.env,
      PATH: path,
      NEXT_TELEMETRY_DISABLED: '1',
      DENO_NO_UPDATE_CHECK: '1',
      DO_NOT_TRACK: '1',
    };
    const listed = JSON.parse(await this.run(['npm', 'ls', '--depth=0', '--json'], this.folder)) as {
      dependencies: Record<string, { version: string; extraneous?: boolean }>;
    };
    const versions = Object.entries(listed.dependencies)
      .filter(([, { extraneous }]) => !extraneous)
      .map(([name, { version }]) => `${name} ${version}`);
    console.log(`with Node ${process.version}, ${versions.join(', ')}`);
  }

  /** The package as it would be published, from the build in dist. */
  async pack(): Promise<string> {
    const parts = ['npm', 'pack', '--ignore-scripts', '--json', '--pack-destination', this.folder];
    const packed = JSON.parse(await this.run(parts, repository)) as Record<string, { filename: string }>;
    return join(this.folder, Object.values(packed)[0]?.filename ?? '');
  }

  /**
   * Starts two clusters for the programs that run afterwards. KVORUM_ENDPOINTS has a proxy in front of three nodes, so that
   * frames are masked as they are between hosts. SECURE_OPTIONS has the options of `connect` for a node with mTLS.
   */
  async startClusters(): Promise<void> {
    const { cluster } = await startCluster();
    const proxy = new Proxy({ host: '127.0.0.1', port: Number(cluster.endpoints[0]?.split(':')[1]) }, new Prng(1));
    onCleanup(() => proxy.close());
    const [port] = await freePorts(1);
    const cwd = temporaryDirectory();
    const dev = startCommand(['dev', '--tls', '--nodes', '1', '--port', String(port)], { cwd });
    onCleanup(() => dev.child.kill('SIGTERM') && dev.result);
    await untilPrints(dev, /Ctrl-C stops the cluster/);
    const [ca, cert, key] = ['ca.crt', 'user-me.crt', 'user-me.key'].map((name) =>
      join(cwd, '.kvorum/dev/certs', name),
    );
    this.environment = {
      ...this.environment,
      KVORUM_ENDPOINTS: `127.0.0.1:${await proxy.listen()}`,
      SECURE_OPTIONS: JSON.stringify({ endpoints: [`127.0.0.1:${port}`], tls: { ca, cert, key } }),
    };
  }

  /** Runs a program and returns its stdout. On failure, throws with all of its output. */
  async run([program = '', ...parts]: readonly string[], cwd: string): Promise<string> {
    const options = { cwd, env: this.environment, timeout: programMsMax, maxBuffer: 64 * 1_048_576 };
    const { stdout } = await execute(program, parts, options);
    return stdout;
  }

  /** Runs `work` and records its outcome. */
  async attempt(name: string, work: () => Promise<unknown>): Promise<Outcome> {
    try {
      await work();
      console.log(`works  ${name}`);
      return { name };
    } catch (error) {
      const { message, stdout = '' } = error as Error & { stdout?: string };
      console.log(`FAILS  ${name}`);
      return { name, problem: `${message}\n${stdout}` };
    }
  }
}

/** Cleans up the directory and the cluster, and exits with 1 if anything failed. */
export async function finish(outcomes: readonly Outcome[]): Promise<void> {
  for (const { name, problem } of outcomes) {
    if (problem !== undefined) console.error(`\n--- ${name}\n${problem}`);
  }
  await cleanUpAll();
  process.exitCode = outcomes.some(({ problem }) => problem !== undefined) ? 1 : 0;
}
