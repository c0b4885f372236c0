// `kvorum fault`: kills, restarts, partitions and heals the nodes of a running `kvorum dev`. Each command returns
// once its fault has taken effect, so that a script needs no delays.

import { Option, type Command } from 'commander';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Fault } from '../../../gateway/console/local-server.js';
import { defaultDevPort, parseEndpoints } from '../../terminal/endpoints.js';
import { NonZeroResultError } from '../../terminal/exit-codes.js';
import { timeoutOption } from '../../terminal/options.js';
import { writeJson, writeLine } from '../../terminal/output.js';
import { defaultDevDirectory, type DevControlEndpoint } from './control-file.js';
import type { DevState, NodeStateSample } from './dev-faults.js';
import { sendControlRequest, findControlEndpoint, type DevClusterLocation } from './fault-controls.js';
import { chooseTargets } from './fault-targets.js';

interface FaultFlags {
  readonly dataDir: string;
  readonly endpoints: string[];
  readonly timeout: number;
  readonly json?: boolean;
}

const faultCommands = {
  kill: { description: 'send SIGKILL to a node', node: ['<node>', 'such as n1, or leader'], done: 'killed' },
  restart: {
    description: 'start a node again; a running node is killed first',
    node: ['[node]', 'such as n1, or leader: the killed leader, else the current one (default: all stopped nodes)'],
    done: 'restarted',
  },
  partition: {
    description: 'cut a node off from the other nodes, while clients still reach it',
    node: ['<node>', 'such as n1, or leader'],
    done: 'partitioned',
  },
  heal: {
    description: 'reconnect a partitioned node',
    node: ['[node]', 'such as n1, or leader: the partitioned leader (default: all nodes)'],
    done: 'healed',
  },
} as const satisfies Record<Fault, unknown>;

const defaultTimeoutMs = 30_000;
const pollMs = 25;

export function addFaultCommands(program: Command): void {
  const group = program
    .command('fault')
    .description('kill, restart, partition and heal the nodes of a running kvorum dev')
    .addHelpText('after', '\nExample:\n  kvorum fault partition leader\n  npm test\n  kvorum fault heal');
  const defaultEndpoints = [0, 1, 2].map((offset) => `127.0.0.1:${defaultDevPort + offset}`);
  for (const fault of Object.keys(faultCommands) as Fault[]) {
    const { description, node } = faultCommands[fault];
    group
      .command(fault)
      .description(description)
      .argument(node[0], node[1])
      .addOption(
        new Option('--data-dir <directory>', 'data directory of kvorum dev')
          .env('KVORUM_DATA_DIR')
          .default(defaultDevDirectory),
      )
      .addOption(
        new Option('--endpoints <list>', 'find kvorum dev through its nodes instead, if one runs and has no TLS')
          .env('KVORUM_ENDPOINTS')
          .argParser(parseEndpoints)
          .default(defaultEndpoints, defaultEndpoints.join(',')),
      )
      .addOption(timeoutOption('give up after this long', defaultTimeoutMs))
      .option('--json', 'print the fault and its nodes as JSON')
      .action((name: string | undefined, flags: FaultFlags, command: Command) => runFault(fault, name, flags, command));
  }
}

async function runFault(fault: Fault, name: string | undefined, flags: FaultFlags, command: Command): Promise<void> {
  const signal = AbortSignal.timeout(flags.timeout);
  const dev = new DevCluster(
    await findControlEndpoint(locateDevCluster(flags, command), signal),
    signal,
    flags.timeout,
  );
  const nodes = await dev.waitFor('a leader', (state) => chooseTargets(fault, name, state));
  await Promise.all(nodes.map((node) => dev.injectAndWait(fault, node)));
  if (flags.json === true) await writeJson({ fault, nodes });
  else await writeLine(nodes.length === 0 ? `no node to ${fault}` : `${faultCommands[fault].done} ${nodes.join(', ')}`);
}

/** A named directory must not fall back to the nodes of another cluster, nor named endpoints to another directory. */
function locateDevCluster({ dataDir, endpoints }: FaultFlags, command: Command): DevClusterLocation {
  const [ofDirectory, ofEndpoints] = ['dataDir', 'endpoints'].map((name) => command.getOptionValueSource(name));
  const isDirectoryOnly = ofDirectory === 'cli' || (ofDirectory === 'env' && ofEndpoints === 'default');
  if (isDirectoryOnly) return { directory: dataDir, endpoints: undefined, hasExplicitEndpoints: false };
  return { directory: dataDir, endpoints, hasExplicitEndpoints: ofEndpoints !== 'default' };
}

class DevCluster {
  private readonly controlEndpoint: DevControlEndpoint;
  private readonly signal: AbortSignal;
  private readonly timeoutMs: number;

  /** `signal` aborts after `timeoutMs`. */
  constructor(controlEndpoint: DevControlEndpoint, signal: AbortSignal, timeoutMs: number) {
    this.controlEndpoint = controlEndpoint;
    this.signal = signal;
    this.timeoutMs = timeoutMs;
  }

  async injectAndWait(fault: Fault, node: string): Promise<void> {
    const inject = (step: Fault): Promise<DevState> =>
      sendControlRequest(this.controlEndpoint, this.signal, { fault: step, node });
    if (fault === 'kill' || fault === 'restart') {
      await inject('kill');
      await this.waitForNode(node, 'to exit', ({ role }) => role === 'stopped');
    }
    if (fault === 'kill') return;
    await inject(fault);
    if (fault === 'heal') return;
    const { role } = await this.waitForNode(node, 'to start', (sample) => sample.role !== 'starting');
    if (role !== 'stopped') return;
    const hint = fault === 'restart' ? 'see the output of kvorum dev' : 'restart it first';
    throw new NonZeroResultError('failure', `cannot ${fault} ${node}, because its process has exited: ${hint}`);
  }

  /** Polls the state until `find` returns a value. */
  async waitFor<T>(what: string, find: (state: DevState) => T | undefined): Promise<T> {
    try {
      for (;;) {
        const found = find(await sendControlRequest(this.controlEndpoint, this.signal));
        if (found !== undefined) return found;
        await sleep(pollMs);
      }
    } catch (error) {
      if (!this.signal.aborted) throw error;
      throw new NonZeroResultError('timeout', `timed out after ${this.timeoutMs} ms, waiting for ${what}`);
    }
  }

  private waitForNode(
    node: string,
    what: string,
    holds: (sample: NodeStateSample) => boolean,
  ): Promise<NodeStateSample> {
    return this.waitFor(`${node} ${what}`, ({ nodes }) =>
      nodes.find((sample) => sample.node === node && holds(sample)),
    );
  }
}
