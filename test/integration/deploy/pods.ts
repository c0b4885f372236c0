// Stands in for the kubelet: runs the pods of a rendered StatefulSet as local processes. The command, its
// variables, the mounted files and the probes all come from the manifests. Only mount paths and network
// addresses are translated, to a directory and two loopback ports for each pod.

import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from 'vitest';
import {
  runCommand,
  startCommand,
  temporaryDirectory,
  type CommandResult,
  type RunningCommand,
} from '../../e2e/processes.js';
import { AbortWait, until } from '../../waiting.js';
import { statefulSetOf, type Container, type Manifest, type Volume } from './chart.js';

type Files = Readonly<Record<string, string>>;

export class Pods {
  /** The secrets that the operator created or patched, by name. */
  readonly secrets = new Map<string, Files>();
  /** Replace them to upgrade the release. A pod sees the change at its next start. */
  manifests: readonly Manifest[];
  private readonly directory = temporaryDirectory();
  private readonly commands = new Map<number, RunningCommand>();
  private readonly ports: readonly number[];

  constructor(manifests: readonly Manifest[], ports: readonly number[]) {
    this.manifests = manifests;
    this.ports = ports;
  }

  addressOf(ordinal: number, portName = 'api'): string {
    const index = this.container.ports.findIndex(({ name }) => name === portName);
    return `127.0.0.1:${this.ports[2 * ordinal + index]}`;
  }

  start(ordinal: number): RunningCommand {
    const { command, args, volumeMounts } = this.container;
    expect(command).toEqual(['kvorum']);
    for (const { name, mountPath } of volumeMounts) {
      const directory = join(this.rootOf(ordinal), mountPath);
      mkdirSync(directory, { recursive: true });
      const volume = statefulSetOf(this.manifests).template.spec.volumes.find((each) => each.name === name);
      for (const [path, text] of Object.entries(volume === undefined ? {} : this.filesOf(volume))) {
        mkdirSync(dirname(join(directory, path)), { recursive: true });
        writeFileSync(join(directory, path), this.translate(text, ordinal), { mode: 0o640 });
      }
    }
    const running = startCommand(...this.commandLine(ordinal, args));
    this.commands.set(ordinal, running);
    return running;
  }

  /** Like `kubectl exec POD -- kvorum ARGS`. */
  exec(ordinal: number, args: readonly string[]): Promise<CommandResult> {
    return runCommand(...this.commandLine(ordinal, args));
  }

  /** Sends `signal`, if any, and waits for the pod's process to exit. */
  async exited(ordinal: number, signal?: NodeJS.Signals): Promise<CommandResult | undefined> {
    const command = this.commands.get(ordinal);
    if (signal !== undefined) command?.child.kill(signal);
    return command?.result;
  }

  async loseVolume(ordinal: number): Promise<void> {
    await this.exited(ordinal, 'SIGKILL');
    rmSync(this.rootOf(ordinal), { recursive: true });
  }

  async passes(ordinal: number, probe: keyof Container & `${string}Probe`): Promise<boolean> {
    const { path, port } = this.container[probe].httpGet;
    const response = await fetch(`http://${this.addressOf(ordinal, port)}${path}`);
    await response.arrayBuffer();
    return response.ok;
  }

  async untilPasses(ordinal: number, probe: keyof Container & `${string}Probe`): Promise<void> {
    const command = this.commands.get(ordinal);
    const passes = (): Promise<boolean> => {
      if (command?.child.exitCode !== null) throw new AbortWait(`pod ${ordinal} exited: ${command?.stderr()}`);
      return this.passes(ordinal, probe);
    };
    await until(passes, `the ${probe} of pod ${ordinal}`, () => command?.stderr());
  }

  private get container(): Container {
    return statefulSetOf(this.manifests).template.spec.containers[0];
  }

  private rootOf(ordinal: number): string {
    return join(this.directory, String(ordinal));
  }

  private filesOf({ configMap, secret, projected }: Volume): Files {
    const dataOf = (kind: string, name: string): Files => {
      const manifest = this.manifests.find((each) => each.kind === kind && each.metadata.name === name);
      const data = this.secrets.get(name) ?? (manifest && (manifest.data ?? {}));
      if (data === undefined) throw new Error(`the pod mounts the missing ${kind} ${name}`);
      return data;
    };
    if (configMap !== undefined) return dataOf('ConfigMap', configMap.name);
    if (secret !== undefined) return dataOf('Secret', secret.secretName);
    return Object.fromEntries(
      (projected?.sources ?? []).flatMap(({ secret: { name, items } }) =>
        items.map(({ key, path }) => [path, dataOf('Secret', name)[key] ?? '']),
      ),
    );
  }

  private commandLine(ordinal: number, args: readonly string[]): [string[], { environment: Files }] {
    const fields: Files = { 'metadata.name': `kvorum-${ordinal}` };
    const variables = new Map<string, string>();
    const expand = (text: string): string =>
      text.replace(/\$\((\w+)\)/g, (reference, name: string) => variables.get(name) ?? reference);
    for (const { name, value = '', valueFrom } of this.container.env) {
      variables.set(name, fields[valueFrom?.fieldRef.fieldPath ?? ''] ?? expand(value));
    }
    const translated = [...variables].map(([name, value]) => [name, this.translate(value, ordinal)] as const);
    const words = args.map((word) => this.translate(expand(word), ordinal));
    return [words, { environment: Object.fromEntries(translated) }];
  }

  private translate(text: string, ordinal: number): string {
    const { ports, volumeMounts } = this.container;
    const portName = (port: string): string => ports.find((each) => each.containerPort === Number(port))?.name ?? '';
    const { serviceName } = statefulSetOf(this.manifests);
    const podAddress = new RegExp(`kvorum-(\\d)\\.${serviceName}\\.default\\.svc\\.cluster\\.local:(\\d+)`, 'g');
    const mounted = new RegExp(volumeMounts.map(({ mountPath }) => mountPath).join('|'), 'g');
    return text
      .replace(podAddress, (_, pod: string, port: string) => this.addressOf(Number(pod), portName(port)))
      .replace(/0\.0\.0\.0:(\d+)/g, (_, port: string) => this.addressOf(ordinal, portName(port)))
      .replace(mounted, (path) => join(this.rootOf(ordinal), path));
  }
}
