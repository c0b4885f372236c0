// Starts `kvorum dev` on free ports and waits until it is ready.

import { freePorts } from '../../ports.js';
import { startCommand, untilPrints, type RunningCommand } from '../../e2e/processes.js';

export interface Dev {
  readonly command: RunningCommand;
  readonly endpoints: string;
}

/** The first of three consecutive free ports. */
export async function firstPort(): Promise<number> {
  const [port] = await freePorts(3);
  return port ?? 0;
}

export function startDev(directory: string, port: number, ...more: string[]): Dev {
  const command = startCommand(['dev', '--data-dir', directory, '--port', String(port), ...more]);
  const endpoints = [0, 1, 2].map((offset) => `127.0.0.1:${port + offset}`).join(',');
  return { command, endpoints };
}

export async function untilReady(dev: Dev): Promise<void> {
  await untilPrints(dev.command, /Ctrl-C stops the cluster/);
}
