// Stands in for the kubelet of a kube-apiserver: runs the pods of the default namespace as local processes, and
// reports their status. Mount paths are translated to directories, and the pods' addresses to loopback ports.

import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import {
  onCleanup,
  runCommand,
  startCommand,
  temporaryDirectory,
  type CommandResult,
  type RunningCommand,
} from '../../e2e/processes.js';
import { aWhile } from '../../waiting.js';
import type { KubeApiserver } from '../kube-apiserver.js';
import type { Container } from './chart.js';

type Files = Record<string, string>;

interface Projection {
  readonly name: string;
  readonly items: readonly { key: string; path: string }[];
}

interface PodVolume {
  readonly name: string;
  readonly configMap?: { name: string };
  readonly secret?: { secretName: string };
  readonly projected?: { sources: { secret?: Projection; configMap?: Projection }[] };
  readonly persistentVolumeClaim?: { claimName: string };
  readonly hostPath?: { path: string };
}

export interface Pod {
  readonly metadata: { name: string; uid: string; deletionTimestamp?: string; labels: Files };
  readonly spec: {
    restartPolicy: string;
    initContainers?: Container[];
    containers: [Container];
    volumes?: PodVolume[];
  };
}

interface PodRun {
  readonly pod: Pod;
  command?: RunningCommand;
  ended: Promise<void>;
  isDeleted: boolean;
  isReady: boolean;
}

const api = '/api/v1/namespaces/default';
const pollMs = 300;
const restartDelayMs = 2_000;

export class Kubelet {
  /** The output of each pod's containers that have exited, by pod name. */
  readonly logs = new Map<string, string>();
  /** The pods whose containers are not started, as on a machine that is down. */
  private readonly heldNames = new Set<string>();
  /** The newest pod of each name. */
  private readonly runs = new Map<string, PodRun>();
  private readonly directory = temporaryDirectory();
  private readonly server: KubeApiserver;
  /** Two for each ordinal. */
  private readonly ports: readonly number[];

  constructor(server: KubeApiserver, ports: readonly number[]) {
    this.server = server;
    this.ports = ports;
    let isStopped = false;
    const syncing = (async () => {
      for (; !isStopped; await aWhile(pollMs)) await this.sync();
    })();
    onCleanup(async () => {
      isStopped = true;
      await syncing;
      for (const run of this.runs.values()) this.stop(run, 'SIGKILL');
      await Promise.all([...this.runs.values()].map(({ ended }) => ended));
    });
  }

  /** The loopback address for a port of the chart's default values. */
  address(ordinal: number, port = 7401): string {
    return `127.0.0.1:${this.ports[2 * ordinal + Number(port !== 7401)]}`;
  }

  /** The pods that pass their readiness probe. */
  get readyPods(): Pod[] {
    return [...this.runs.values()].filter(({ isReady, isDeleted }) => isReady && !isDeleted).map(({ pod }) => pod);
  }

  hold(name: string): void {
    this.heldNames.add(name);
    this.runs.get(name)?.command?.child.kill('SIGKILL');
  }

  release(name: string): void {
    this.heldNames.delete(name);
  }

  /** Like `kubectl exec POD -- kvorum ARGS`. */
  async exec(name: string, args: readonly string[]): Promise<CommandResult> {
    const { pod } = this.runs.get(name) as PodRun;
    return runCommand(...(await this.prepare(pod, { ...pod.spec.containers[0], args })));
  }

  private async sync(): Promise<void> {
    const { items } = (await this.server.request<{ items: Pod[] }>('GET', `${api}/pods`)).body;
    const pods = items.filter(({ metadata }) => metadata.deletionTimestamp === undefined);
    for (const run of this.runs.values()) {
      if (!run.isDeleted && !pods.some(({ metadata }) => metadata.uid === run.pod.metadata.uid)) this.stop(run);
    }
    for (const pod of pods) {
      const earlier = this.runs.get(pod.metadata.name);
      if (earlier?.pod.metadata.uid === pod.metadata.uid) continue;
      const run: PodRun = { pod, ended: Promise.resolve(), isDeleted: false, isReady: false };
      run.ended = (earlier?.ended ?? run.ended).then(() => this.runPod(run));
      this.runs.set(pod.metadata.name, run);
    }
  }

  private stop(run: PodRun, signal: NodeJS.Signals = 'SIGTERM'): void {
    run.isDeleted = true;
    run.command?.child.kill(signal);
  }

  private async runPod(run: PodRun): Promise<void> {
    const { restartPolicy, initContainers = [], containers } = run.pod.spec;
    if (restartPolicy === 'Never') {
      const code = await this.runContainer(run, containers[0]);
      return this.report(run, { phase: code === 0 ? 'Succeeded' : 'Failed' });
    }
    for (const container of initContainers) {
      while (!run.isDeleted && (await this.runContainer(run, container)) !== 0) await aWhile(restartDelayMs);
    }
    const probing = this.probe(run);
    while (!run.isDeleted) {
      await this.runContainer(run, containers[0]);
      if (!run.isDeleted) await aWhile(restartDelayMs);
    }
    await probing;
  }

  private async runContainer(run: PodRun, container: Container): Promise<number | null> {
    const { name } = run.pod.metadata;
    const commandLine = await this.prepare(run.pod, container);
    if (run.isDeleted || this.heldNames.has(name)) return null;
    run.command = startCommand(...commandLine);
    const { code, stdout, stderr } = await run.command.result;
    this.logs.set(name, (this.logs.get(name) ?? '') + stdout + stderr);
    return code;
  }

  private async probe(run: PodRun): Promise<void> {
    const { path } = run.pod.spec.containers[0].readinessProbe.httpGet;
    const url = `http://${this.address(parseOrdinal(run.pod), 7411)}${path}`;
    for (; !run.isDeleted; await aWhile(pollMs)) {
      const isReady = await fetch(url).then(
        async (response) => (await response.arrayBuffer(), response.ok),
        () => false,
      );
      if (isReady === run.isReady) continue;
      // Dated back past `minReadySeconds`, so that the controller continues at once.
      const lastTransitionTime = new Date(Date.now() - 60_000).toISOString();
      const conditions = [{ type: 'Ready', status: isReady ? 'True' : 'False', lastTransitionTime }];
      await this.report(run, { phase: 'Running', conditions });
      run.isReady = isReady;
    }
  }

  /** The uid keeps the report from reaching a later pod of the same name. */
  private async report({ pod }: PodRun, status: object): Promise<void> {
    const { name, uid } = pod.metadata;
    await this.server.request('PATCH', `${api}/pods/${name}/status`, { metadata: { uid }, status });
  }

  /** Mounts the container's volumes, and returns its arguments and environment. */
  private async prepare(pod: Pod, container: Container): Promise<[string[], { environment: Files }]> {
    const directories = new Map<string, string>();
    const volumes = (container.volumeMounts ?? []).map(({ name, mountPath }) => {
      return [mountPath, pod.spec.volumes?.find((volume) => volume.name === name) as PodVolume] as const;
    });
    for (const [mountPath, volume] of volumes) directories.set(mountPath, await this.locate(pod, volume));
    const translate = (text: string): string =>
      [...directories]
        .reduce((result, [mountPath, directory]) => result.replaceAll(mountPath, directory), text)
        .replace(/kvorum-(\d)\.kvorum-peers\.default\.svc\.cluster\.local:7401/g, (_, n: string) => this.address(+n))
        .replace(/0\.0\.0\.0:(\d+)/g, (_, port: string) => this.address(parseOrdinal(pod), +port));
    for (const [mountPath, volume] of volumes) {
      for (const [name, text] of Object.entries(await this.readFiles(volume))) {
        const path = join(directories.get(mountPath) ?? '', name);
        mkdirSync(dirname(path), { recursive: true });
        writeFileSync(path, translate(text), { mode: 0o640 });
      }
    }
    const environment: Files = {};
    const expand = (text: string): string =>
      translate(text.replace(/\$\((\w+)\)/g, (reference, name: string) => environment[name] ?? reference));
    for (const { name, value } of container.env ?? []) {
      environment[name] = value === undefined ? pod.metadata.name : expand(value);
    }
    return [container.args.map(expand), { environment }];
  }

  /** A claim's directory is named by its uid, so a new claim of the same name is empty. */
  private async locate(pod: Pod, { name, hostPath, persistentVolumeClaim: claim }: PodVolume): Promise<string> {
    const path = `${api}/persistentvolumeclaims/${claim?.claimName}`;
    const owner = claim === undefined ? pod : (await this.server.request<Pod>('GET', path)).body;
    const directory = hostPath?.path ?? join(this.directory, `${owner.metadata.uid}-${name}`);
    mkdirSync(directory, { recursive: true });
    return directory;
  }

  private async readFiles({ configMap, secret, projected }: PodVolume): Promise<Files> {
    if (configMap !== undefined) return this.readData('configmaps', configMap.name);
    if (secret !== undefined) return this.readData('secrets', secret.secretName);
    const files: Files = {};
    for (const source of projected?.sources ?? []) {
      const { name, items } = (source.secret ?? source.configMap) as Projection;
      const data = await this.readData(source.secret === undefined ? 'configmaps' : 'secrets', name);
      for (const { key, path } of items) files[path] = data[key] ?? '';
    }
    return files;
  }

  private async readData(resource: 'configmaps' | 'secrets', name: string): Promise<Files> {
    const { data = {} } = (await this.server.request<{ data?: Files }>('GET', `${api}/${resource}/${name}`)).body;
    const encoding = resource === 'secrets' ? 'base64' : 'utf8';
    return Object.fromEntries(Object.entries(data).map(([key, text]) => [key, Buffer.from(text, encoding).toString()]));
  }
}

function parseOrdinal({ metadata }: Pod): number {
  return Number(metadata.name.split('-').at(-1));
}
