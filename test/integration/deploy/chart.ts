// Runs Helm on the chart, and declares the parts of its manifests that tests read.

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { parseAllDocuments } from 'yaml';
import { root } from '../../e2e/doc-examples.js';
import { startProgram, temporaryDirectory, type CommandResult } from '../../e2e/processes.js';

export const chartPath = join(root, 'deploy/helm/kvorum');

export interface Probe {
  readonly httpGet: { readonly path: string; readonly port: string };
}

export interface Container {
  readonly command: readonly string[];
  readonly args: readonly string[];
  readonly env: readonly { name: string; value?: string; valueFrom?: { fieldRef: { fieldPath: string } } }[];
  readonly ports: readonly { name: string; containerPort: number }[];
  readonly volumeMounts: readonly { name: string; mountPath: string }[];
  readonly startupProbe: Probe;
  readonly livenessProbe: Probe;
  readonly readinessProbe: Probe;
}

export interface Volume {
  readonly name: string;
  readonly configMap?: { name: string };
  readonly secret?: { secretName: string };
  readonly projected?: { sources: { secret: { name: string; items: { key: string; path: string }[] } }[] };
}

export interface StatefulSetSpec {
  readonly replicas: number;
  readonly serviceName: string;
  readonly template: { metadata: object; spec: { containers: [Container]; volumes: readonly Volume[] } };
}

export interface Manifest {
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly data?: Readonly<Record<string, string>>;
  readonly spec?: unknown;
}

/** Runs a Helm command that needs no server, with a kubeconfig that names none. */
export function runHelm(helm: string, args: readonly string[], input = ''): Promise<CommandResult> {
  const home = temporaryDirectory();
  const kubeconfig = join(home, 'kubeconfig');
  writeFileSync(kubeconfig, 'apiVersion: v1\nkind: Config\n', { mode: 0o600 });
  return startProgram(helm, [...args, '--kubeconfig', kubeconfig], { input, environment: { HOME: home } }).result;
}

/** Renders the release `kvorum` in the namespace `default`. */
export function template(helm: string, values: object): Promise<CommandResult> {
  const args = ['template', 'kvorum', chartPath, '--namespace', 'default', '--values', '-'];
  return runHelm(helm, args, JSON.stringify(values));
}

export async function render(helm: string, values: object = {}): Promise<Manifest[]> {
  const { code, stdout, stderr } = await template(helm, values);
  expect(code, stderr).toBe(0);
  return parseAllDocuments(stdout).map((document) => document.toJS() as Manifest);
}

export function statefulSetOf(manifests: readonly Manifest[]): StatefulSetSpec {
  return manifests.find(({ kind }) => kind === 'StatefulSet')?.spec as StatefulSetSpec;
}

/** The smallest valid value of `offsite`. */
export const offsiteValues = {
  enabled: true,
  remote: 'offsite:b/shop',
  recipients: ['age1abc'],
  rcloneSecret: 'rclone',
};

/** The pod of the CronJob for off-site copies. */
export function offsitePodOf(manifests: readonly Manifest[]): StatefulSetSpec['template']['spec'] {
  const cronJob = manifests.find(({ kind }) => kind === 'CronJob')?.spec;
  return (cronJob as { jobTemplate: { spec: Pick<StatefulSetSpec, 'template'> } }).jobTemplate.spec.template.spec;
}
