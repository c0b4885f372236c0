// Checks the Helm chart against a real kube-apiserver. `etcd/kubernetes.test.ts` runs these tests on its
// server, because starting one is expensive.

import { dirname, delimiter } from 'node:path';
import { expect, test } from 'vitest';
import { blocksOf, readPage } from '../../e2e/doc-examples.js';
import { startProgram } from '../../e2e/processes.js';
import type { KubeApiserver } from '../kube-apiserver.js';
import { describeWithProgram } from '../programs.js';
import { chartPath, offsitePodOf, offsiteValues, render, statefulSetOf } from './chart.js';

const withOptions = {
  replicas: 5,
  insecure: true,
  ipv6: true,
  tls: { enabled: false },
  antiAffinity: 'preferred',
  leaderPriorities: [1, 2],
  networkPolicy: { enabled: true, clients: [{ namespaceSelector: {} }] },
  imagePullSecrets: [{ name: 'registry' }],
  persistence: { storageClass: 'ssd' },
  nodeSelector: { disk: 'ssd' },
  tolerations: [{ key: 'dedicated', operator: 'Exists' }],
  podLabels: { team: 'a' },
  podAnnotations: { note: 'a: b' },
  extraArgs: ['--audit=writes'],
  extraEnv: [{ name: 'TZ', value: 'UTC' }],
  extraVolumes: [{ name: 'scratch', emptyDir: {} }],
  extraVolumeMounts: [{ name: 'scratch', mountPath: '/scratch' }],
  restore: { volume: 'scratch', file: 'a.backup.age', identitySecret: 'age' },
  offsite: { ...offsiteValues, tokenSecret: 'token', extraArgs: ['--from=kvorum-1'] },
};

export function describeChartOnServer(server: () => KubeApiserver): void {
  async function run(program: string, args: readonly string[], input = '', variables = {}): Promise<string> {
    const environment = { ...server().environment, ...variables };
    const { code, stdout, stderr } = await startProgram(program, args, { input, environment }).result;
    expect(code, stderr).toBe(0);
    return stdout;
  }

  describeWithProgram('helm', 'the Helm chart', (helm) => {
    describeWithProgram('kubectl', 'on kube-apiserver', (kubectl) => {
      test('passes a server-side dry run, and its pods meet the restricted security standard', async () => {
        const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' };
        await server().request('POST', '/api/v1/namespaces', { metadata: { name: 'restricted', labels } });
        for (const values of [{ offsite: offsiteValues }, withOptions]) {
          const items = await render(helm, values);
          const list = JSON.stringify({ apiVersion: 'v1', kind: 'List', items });
          const output = await run(kubectl, ['create', '--dry-run=server', '--validate=strict', '-f', '-'], list);
          expect(output.match(/created \(server dry run\)/g)).toHaveLength(items.length);
          // The server validates mounts and security only for the pod that the controller would create.
          const { spec } = statefulSetOf(items).template;
          const volumes = [...spec.volumes, { name: 'data', persistentVolumeClaim: { claimName: 'data' } }];
          const pod = { metadata: { name: 'kvorum-0' }, spec: { ...spec, volumes } };
          const path = '/api/v1/namespaces/restricted/pods?dryRun=All&fieldValidation=Strict';
          for (const each of [pod, { metadata: { name: 'kvorum-offsite' }, spec: offsitePodOf(items) }]) {
            const { status, body } = await server().request('POST', path, each);
            expect(status, JSON.stringify(body)).toBe(201);
          }
        }
      });

      test('the documented copy of a pod mounts its volume, runs no node and is not part of the Service', async () => {
        const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' };
        await server().request('POST', '/api/v1/namespaces', { metadata: { name: 'rescue', labels } });
        const { template } = statefulSetOf(await render(helm, withOptions));
        const data = { name: 'data', persistentVolumeClaim: { claimName: 'data-kvorum-2' } };
        const pods = '/api/v1/namespaces/rescue/pods';
        const spec = { ...template.spec, nodeName: 'machine-2', volumes: [...template.spec.volumes, data] };
        await server().request('POST', pods, { metadata: { name: 'kvorum-2', labels: { team: 'a' } }, spec });
        const step = /^kubectl (debug .*)$/m.exec(readPage('operations/kubernetes.md'))?.[1] ?? '';
        await run(kubectl, ['--namespace', 'rescue', ...step.split(' ')]);
        const { body } = await server().request('GET', `${pods}/rescue`);
        expect(body).toMatchObject({
          spec: { nodeName: 'machine-2', containers: [{ name: 'kvorum', command: ['sleep', 'infinity'] }] },
        });
        expect(body).toHaveProperty('spec.volumes', expect.arrayContaining([data]));
        const container = ['args', 'startupProbe', 'livenessProbe'].map((field) => `spec.containers.0.${field}`);
        for (const path of ['metadata.labels', 'spec.initContainers', ...container])
          expect(body).not.toHaveProperty(path);
      });

      test('the documented step stores a join token, and an upgrade keeps it', async () => {
        const release = ['kvorum', chartPath, '--namespace', 'chart'];
        await run(helm, ['install', ...release, '--create-namespace']);
        const step = blocksOf(readPage('operations/kubernetes.md'), 'sh').find((block) =>
          block.includes('member token'),
        );
        // There is no pod to execute a command in.
        const shim = 'kubectl() { if [ "$1" = exec ]; then echo TOKEN; else command kubectl -n chart "$@"; fi; }';
        const variables = { PATH: dirname(kubectl) + delimiter + process.env['PATH'] };
        await run('sh', ['-ec', `${shim}\n${step}`], '', variables);
        await run(helm, ['upgrade', ...release, '--set', 'replicas=5,skipUpgradeCheck=true']);
        expect((await server().request('GET', '/api/v1/namespaces/chart/secrets/kvorum-join')).body).toMatchObject({
          data: { 'kvorum-2': Buffer.from('TOKEN').toString('base64') },
        });
      });
    });
  });
}
