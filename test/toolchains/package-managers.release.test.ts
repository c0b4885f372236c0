// Each package manager installs kvorum by the steps in docs/getting-started/installation.md, from the tarball and
// from git, and a node then runs from that installation. It needs the npm registry. Git serves the last commit.

import { mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import {
  cleanUpAll,
  onCleanup,
  pressCtrlC,
  startProgram,
  temporaryDirectory,
  untilPrints,
  type CommandResult,
  type RunningCommand,
} from '../e2e/processes.js';
import { freePorts } from '../ports.js';
import { service } from './projects.js';
import { repository, Workspace } from './workspace.js';

interface Manager {
  readonly name: string;
  /** The executable, relative to the `node_modules` of the tools. Without it, the one on PATH. */
  readonly executable?: string;
  readonly add: string;
  readonly cli: string;
  readonly node: string;
  /** The project's settings; with `git`, those that approve this repository. */
  files?(git?: { url: string; commit: string }): Record<string, string>;
}

const machine = `${process.platform}-${process.arch}`;
const pnpm = `@pnpm/exe.${machine}`;
const bun = `@oven/bun-${machine.replace('arm64', 'aarch64')}`;
const tools = [`${pnpm}@12`, 'yarn@1', '@yarnpkg/cli-dist@4', `${bun}@1`];
const pnpmSettings = 'allowBuilds:\n  classic-level: false\n  msgpackr-extract: false\n';
const yarnSettings = 'nodeLinker: node-modules\n';

const managers: readonly Manager[] = [
  { name: 'npm', add: 'npm install', cli: 'npx kvorum', node: 'node' },
  {
    name: 'pnpm',
    executable: `${pnpm}/pnpm`,
    add: 'pnpm add',
    cli: 'pnpm exec kvorum',
    node: 'node',
    files: (git) => ({
      'pnpm-workspace.yaml': pnpmSettings + (git ? `  "kvorum@git+${git.url}#${git.commit}": true\n` : ''),
    }),
  },
  { name: 'Yarn 1', executable: 'yarn/bin/yarn.js', add: 'yarn add', cli: 'yarn kvorum', node: 'node' },
  {
    name: 'Yarn 4',
    executable: '@yarnpkg/cli-dist/bin/yarn.js',
    add: 'yarn add',
    cli: 'yarn kvorum',
    node: 'node',
    files: (git) => ({
      '.yarnrc.yml': yarnSettings + (git ? `approvedGitRepositories: ['${git.url}']\n` : ''),
    }),
  },
  { name: 'Bun', executable: `${bun}/bin/bun`, add: 'bun add', cli: 'bun run kvorum', node: 'bun' },
];

const workspace = new Workspace();
let tarball: string;
let git: { url: string; commit: string };
let registrySettings: Record<string, string>;

beforeAll(async () => {
  const output = async (...command: string[]): Promise<string> => (await workspace.run(command, repository)).trim();
  // vitest.config.ts has moved the user's additional CAs to this variable.
  const { REGISTRY_CA_FILE } = process.env;
  if (REGISTRY_CA_FILE) vi.stubEnv('NODE_EXTRA_CA_CERTS', REGISTRY_CA_FILE);
  // The other package managers use the registry and the CA that npm is configured with.
  const registry = await output('npm', 'config', 'get', 'registry');
  const ca = await output('npm', 'config', 'get', 'cafile');
  registrySettings = { npm_config_registry: registry, YARN_NPM_REGISTRY_SERVER: registry };
  if (ca !== 'null') registrySettings['NODE_EXTRA_CA_CERTS'] = ca;
  await workspace.install(tools);
  tarball = await workspace.pack();

  // Yarn 4 does not accept file URLs, so git serves the repository on loopback.
  const served = temporaryDirectory();
  const clone = join(served, 'kvorum.git');
  await output('git', 'clone', '--quiet', '--bare', repository, clone);
  // Yarn 1 finds only commits that a branch or a tag contains, and the checkout may have a detached HEAD.
  await output('git', '--git-dir', clone, 'update-ref', 'refs/heads/main', 'HEAD');
  await output('git', '--git-dir', clone, 'symbolic-ref', 'HEAD', 'refs/heads/main');
  const [port] = await freePorts(1);
  const flags = ['--verbose', '--export-all', '--listen=127.0.0.1', `--port=${port}`, `--base-path=${served}`];
  await untilPrints(startProgram(join(await output('git', '--exec-path'), 'git-daemon'), flags), /Ready/);
  git = { url: `git://127.0.0.1:${port}/kvorum.git`, commit: await output('git', 'rev-parse', 'HEAD') };
});

afterAll(cleanUpAll);

/** An empty project, with one package manager on PATH and with caches of its own. */
class Project {
  readonly directory = temporaryDirectory();
  private readonly environment: Record<string, string>;

  constructor(manager: Manager, source: 'tarball' | 'git') {
    const files = {
      'package.json': '{ "private": true }\n',
      ...manager.files?.(source === 'git' ? git : undefined),
    };
    for (const [name, text] of Object.entries(files)) writeFileSync(join(this.directory, name), text);
    const home = temporaryDirectory();
    mkdirSync(join(home, 'bin'));
    if (manager.executable !== undefined) {
      const executable = join(workspace.folder, 'node_modules', manager.executable);
      symlinkSync(executable, join(home, 'bin', programName(manager)));
    }
    this.environment = {
      ...registrySettings,
      PATH: [join(home, 'bin'), process.env['PATH']].join(delimiter),
      XDG_CACHE_HOME: join(home, 'cache'),
      XDG_DATA_HOME: join(home, 'data'),
      BUN_INSTALL_CACHE_DIR: join(home, 'bun'),
    };
  }

  start(command: string, args: readonly string[], variables = {}): RunningCommand {
    const [program = '', ...message] = command.split(' ');
    const environment = { ...this.environment, ...variables };
    return startProgram(program, [...message, ...args], { cwd: this.directory, environment, ownGroup: true });
  }

  async run(command: string, args: readonly string[] = [], variables = {}): Promise<CommandResult> {
    const result = await this.start(command, args, variables).result;
    expect(result.code, `${command}: ${result.stdout}${result.stderr}`).toBe(0);
    return result;
  }
}

function programName({ add }: Manager): string {
  return add.slice(0, add.indexOf(' '));
}

async function expectWorkingInstallation(project: Project, { cli, node }: Manager): Promise<void> {
  const [port] = await freePorts(1);
  const dev = project.start(cli, ['dev', '--nodes', '1', '--port', String(port)]);
  onCleanup(() => dev.child.stdout?.closed === false && pressCtrlC(dev));
  await untilPrints(dev, /Ctrl-C stops the cluster/);
  const variables = { KVORUM_ENDPOINTS: `127.0.0.1:${port}` };
  writeFileSync(join(project.directory, 'service.mjs'), service);
  expect((await project.run(node, ['service.mjs'], variables)).stdout).toContain('it works');
  expect((await project.run(cli, ['get', 'stock'], variables)).stdout).toContain('seven');
  expect((await fetch(`http://127.0.0.1:${port}/console/`)).status).toBe(200);
  pressCtrlC(dev);
  await dev.result;
}

test('the manual gives these steps', () => {
  const page = readFileSync(join(repository, 'docs/getting-started/installation.md'), 'utf8');
  expect(page).toContain(pnpmSettings);
  expect(page).toContain(yarnSettings);
  for (const { name, add, cli } of managers) {
    expect(page).toMatch(new RegExp(`^\\| ${name} \\| \`${add} FILE\`.* \\| \`${cli}\``, 'm'));
  }
});

describe('from the tarball', () => {
  test.each(managers)('$name installs a working package', async (manager) => {
    const project = new Project(manager, 'tarball');
    await project.run(manager.add, [tarball]);
    // A colleague's fresh checkout of the project must install too.
    rmSync(join(project.directory, 'node_modules'), { recursive: true, force: true });
    await project.run(programName(manager), ['install']);
    await expectWorkingInstallation(project, manager);
  });
});

describe('from git', () => {
  test.each(managers.filter(({ name }) => name !== 'Bun'))('$name builds a working package', async (manager) => {
    const project = new Project(manager, 'git');
    await project.run(manager.add, [`kvorum@${git.url}`]);
    await expectWorkingInstallation(project, manager);
  });

  test.each(managers.filter(({ name }) => name === 'Bun'))('$name lacks the build tools', async (manager) => {
    const project = new Project(manager, 'git');
    const { code, stderr } = await project.start(manager.add, ['--trust', `kvorum@${git.url}`]).result;
    expect(stderr).toContain('devDependencies of a git dependency are not installed');
    expect(code).not.toBe(0);
  });
});
