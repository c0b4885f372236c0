// One node with default settings for `npm run bench:run -- memory`, and a probe inside its process.

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createSecureContext, type SecureContext } from 'node:tls';
import { assertDefined } from '../src/base/assert.js';
import { ensureLocalCertificates } from '../src/cli/certificates/local.js';
import type { KvorumClient } from '../src/client/index.js';
import { LocalCluster } from '../src/local/local-cluster.js';
import { commandPath, connectTo, onCleanup, startProgram, temporaryDirectory } from '../test/e2e/processes.js';
import { freePorts } from '../test/ports.js';

/** What the probe has seen since it was last read. */
export interface Sample {
  readonly nowMiB: number;
  readonly peakMiB: number;
  /** The longest time between two runs of a 5 ms timer, and the most CPU time that the main thread used in one. */
  readonly delayMs: number;
  readonly busyMs: number;
}

export interface MeasuredNode {
  readonly address: string;
  /** The credentials of a client, if the node requires TLS. */
  readonly secureContext: SecureContext | undefined;
  readonly client: KvorumClient;
  sample(): Promise<Sample>;
}

/** Prints a sample for each line on stdin. It runs inside the node, so a busy load generator misses no peak. */
const probe = `
  import { readFileSync } from 'node:fs';
  const memory = () => Number(/RssAnon:\\s+(\\d+)/.exec(readFileSync('/proc/self/status', 'utf8'))[1]) / 1024;
  const cpuMs = () => parseInt(readFileSync('/proc/thread-self/schedstat', 'utf8')) / 1e6;
  let [peakMiB, delayMs, busyMs, atMs, usedMs] = [0, 0, 0, performance.now(), cpuMs()];
  setInterval(() => {
    peakMiB = Math.max(peakMiB, memory());
    delayMs = Math.max(delayMs, -atMs + (atMs = performance.now()));
    busyMs = Math.max(busyMs, -usedMs + (usedMs = cpuMs()));
  }, 5).unref();
  process.stdin.on('data', () => {
    const nowMiB = memory();
    console.log(JSON.stringify({ nowMiB, peakMiB: Math.max(peakMiB, nowMiB), delayMs, busyMs }));
    peakMiB = delayMs = busyMs = 0;
  });`;

/** `binary` is the Node executable that runs the node. */
export async function startMeasuredNode(binary: string, isSecure: boolean): Promise<MeasuredNode> {
  const cluster = new LocalCluster({
    directory: temporaryDirectory(),
    ports: await freePorts(1),
    certificates: isSecure ? ensureLocalCertificates : undefined,
  });
  onCleanup(() => cluster.stopAll());
  const { nodes, clusterFile, tls } = cluster;
  const { id, address, dataDirectory } = assertDefined(nodes[0], 'the node');
  const preload = ['--import', `data:text/javascript,${encodeURIComponent(probe)}`];
  const flags = ['--cluster', clusterFile, '--node', id, '--data-dir', dataDirectory, '--log-level', 'error'];
  const node = startProgram(binary, [...preload, commandPath, 'start', ...flags], { keepsInput: true });
  const exited = node.result.then(({ stderr }) => `the node has exited: ${stderr}`);
  const client = await connectTo([address], tls);
  await client.put('first', '');
  return {
    address,
    client,
    secureContext:
      tls &&
      createSecureContext({
        ca: readFileSync(tls.ca),
        cert: readFileSync(tls.cert),
        key: readFileSync(tls.key),
      }),
    async sample() {
      node.child.stdin?.write('\n');
      const printed = await Promise.race([
        once(assertDefined(node.child.stdout ?? undefined, 'stdout'), 'data'),
        exited,
      ]);
      if (typeof printed === 'string') throw new Error(printed);
      return JSON.parse(String(printed[0])) as Sample;
    },
  };
}
