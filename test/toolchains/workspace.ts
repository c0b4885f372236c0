// A temporary directory for installing and running programs from the npm registry, with a cluster for them to
// use.

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { cleanUpAll, startCluster, temporaryDirectory } from '../e2e/processes.js';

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
    this.environment = { ...process.env, PATH: path };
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

  /** Starts three nodes. Programs run afterwards find them in KVORUM_ENDPOINTS. */
  async startCluster(): Promise<void> {
    const { cluster } = await startCluster();
    this.environment = { ...this.environment, KVORUM_ENDPOINTS: cluster.endpoints.join(',') };
  }

  /** Runs a program and returns its stdout. On failure, throws with all of its output. */
  async run([program = '', ...parts]: readonly string[], cwd: string): Promise<string> {
    const options = { cwd, env: this.environment, timeout: programMsMax, maxBuffer: 64 * 1_048_576 };
    const { stdout } = await execute(program, parts, options);
    return stdout;
  }

  /** Runs a program in the repository with its output visible, and with `folder` first on PATH. */
  async show([program = '', ...parts]: readonly string[], directory: string): Promise<void> {
    const path = [directory, process.env['PATH']].join(delimiter);
    const options = { cwd: repository, env: { ...process.env, PATH: path }, stdio: 'inherit' } as const;
    const [code] = (await once(spawn(join(directory, program), parts, options), 'close')) as [number | null];
    if (code !== 0) throw new Error(`ended with ${code}`);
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
