// Starts a browser and a development cluster for the console's browser test and its benchmark.

import { fileURLToPath } from 'node:url';
import { chromium, type Browser } from 'playwright-core';
import {
  onCleanup,
  pressCtrlC,
  startCommand,
  startProgram,
  temporaryDirectory,
  untilPrints,
} from '../e2e/processes.js';
import { freePorts } from '../ports.js';
import { waitTimeoutMs } from '../waiting.js';

export interface DevCluster {
  readonly endpoints: string[];
  /** The console's URL, as it was printed. */
  readonly url: string;
}

/** Runs `npm start` on free ports until the cleanup. */
export async function npmStart(nodes: number): Promise<DevCluster> {
  const ports = await freePorts(nodes);
  const flags = ['--data-dir', temporaryDirectory(), '--port', String(ports[0]), '--nodes', String(nodes)];
  const cwd = fileURLToPath(new URL('../..', import.meta.url));
  const command = startProgram('npm', ['start', '--', ...flags], { cwd, ownGroup: true });
  onCleanup(async () => {
    if (command.child.exitCode === null) pressCtrlC(command);
    await command.result;
  });
  await untilPrints(command, /Ctrl-C stops the cluster/);
  const url = /^console (\S+)$/m.exec(command.stdout())?.[1] ?? '';
  return { endpoints: ports.map((port) => `127.0.0.1:${port}`), url };
}

export interface RestartableDev extends DevCluster {
  command: ReturnType<typeof startCommand>;
  /** Default: the directory of the first start. */
  start(directory?: string): Promise<void>;
  stop(): Promise<void>;
}

/** Runs `kvorum dev` with one node on a free port until the cleanup. */
export async function startDev(...flags: string[]): Promise<RestartableDev> {
  const [port] = await freePorts(1);
  const firstDirectory = temporaryDirectory();
  const run = async (directory = firstDirectory) => {
    const command = startCommand(['dev', '--nodes', '1', '--port', String(port), '--data-dir', directory, ...flags]);
    await untilPrints(command, /Ctrl-C stops the cluster/);
    return command;
  };
  const dev: RestartableDev = {
    endpoints: [`127.0.0.1:${port}`],
    url: `http://127.0.0.1:${port}/console/`,
    command: await run(),
    start: async (directory) => void (dev.command = await run(directory)),
    async stop() {
      dev.command.child.kill('SIGTERM');
      await dev.command.result;
    },
  };
  return dev;
}

export async function startBrowser(executablePath: string): Promise<Browser> {
  const args = ['--disable-gpu', '--no-proxy-server'];
  const browser = await chromium.launch({ executablePath, args, timeout: waitTimeoutMs });
  onCleanup(() => browser.close());
  return browser;
}
