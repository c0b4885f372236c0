// `kvorum console`: serves the web console on loopback, and forwards its requests with the user's credentials. A
// browser then needs no client certificate.

import { Option, type Command } from 'commander';
import { Interruption, waitForAbort } from '../terminal/interruption.js';
import {
  addClientFlags,
  integerParser,
  tlsOptionsFromFlags,
  withClient,
  type ClientFlags,
} from '../terminal/options.js';
import { printMessage, writeJson, writeLine } from '../terminal/output.js';
import { tokenFromEnvironment } from '../terminal/token.js';

interface ConsoleFlags extends ClientFlags {
  readonly port?: number;
}

export function addConsoleCommand(program: Command): void {
  addClientFlags(program.command('console'))
    .description('serve the web console on loopback with your credentials, until Ctrl-C')
    .addOption(
      new Option('--port <number>', 'port on 127.0.0.1 (default: any free port)').argParser(integerParser(1, 65_535)),
    )
    .action(serveConsole);
}

async function serveConsole(flags: ConsoleFlags): Promise<void> {
  const { endpoints, tokenVariable } = flags;
  const tls = tlsOptionsFromFlags(flags) ?? (endpoints.some((one) => one.startsWith('wss://')) ? {} : undefined);
  // Connect with the native client first: it reports wrong credentials better than a web page could, and it
  // finds the other members.
  const { nodes } = await withClient(flags, (client) => client.status({ timeoutMs: flags.timeout }));
  const reachable = nodes.filter((node) => node.reachable).map(({ address }) => address);
  const addresses = [...new Set([...endpoints, ...reachable].map((one) => one.replace(/^wss?:\/\//, '')))];
  if (reachable.length === 0)
    printMessage(`no node is reachable at the moment: ${nodes[0]?.reason ?? addresses.join(', ')}`);
  const token = tokenVariable === undefined ? undefined : () => tokenFromEnvironment(tokenVariable);
  const print = (label: string, url: string): Promise<void> =>
    flags.json ? writeJson({ url }) : writeLine(`${label} ${url}`);
  const { startLocalConsole } = await import('../../gateway/console/local-server.js');
  const server = await startLocalConsole({
    port: flags.port ?? 0,
    addresses: () => addresses,
    tls,
    token,
    onNewLoginUrl: (url) => void print('for another tab:', url),
  });
  const interruption = new Interruption();
  await print('console', server.url());
  printMessage('each link works once; Ctrl-C stops the console');
  await waitForAbort(interruption.signal);
  server.close();
}
