// What the Helm chart renders, and which values it rejects. `chart-on-server.ts` has the checks that need
// kube-apiserver.

import { afterAll, expect, test } from 'vitest';
import { requiredDiskBytes } from '../../../src/server/resources/disk-sizing.js';
import { gibibyte, mebibyte } from '../../../src/base/settings.js';
import { parseClusterConfig } from '../../../src/server/config/cluster-file.js';
import { cleanUpAll } from '../../e2e/processes.js';
import { describeWithProgram } from '../programs.js';
import { chartPath, offsiteValues, render, runHelm, statefulSetOf, template, type Manifest } from './chart.js';

afterAll(cleanUpAll);

const specsOf = (manifests: readonly Manifest[], wanted: string): unknown[] =>
  manifests.filter(({ kind }) => kind === wanted).map(({ spec }) => spec);

describeWithProgram('helm', 'the chart', (helm) => {
  test('passes helm lint', async () => {
    const { code, stdout, stderr } = await runHelm(helm, ['lint', '--strict', chartPath]);
    expect(code, stdout + stderr).toBe(0);
    // Lint only logs a template's `fail`.
    expect(stderr).not.toContain('fail');
  });

  test('says how much data the volumes hold by the sizing rule, and warns of a larger quota', async () => {
    const notesWith = async (quotaBytes: number): Promise<string> => {
      const values = JSON.stringify({ settings: { store: { quotaBytes } } });
      return (await runHelm(helm, ['install', 'kvorum', chartPath, '--dry-run=client', '--values', '-'], values))
        .stdout;
    };
    const dataBytes = Number(/20Gi holds up to (\d+) MiB/.exec(await notesWith(0))?.[1]) * mebibyte;
    expect(requiredDiskBytes(dataBytes)).toBeLessThanOrEqual(0.9 * 20 * gibibyte);
    expect(requiredDiskBytes(dataBytes + mebibyte)).toBeGreaterThan(0.9 * 20 * gibibyte);
    expect(await notesWith(dataBytes)).not.toContain('WARNING');
    expect(await notesWith(dataBytes + 1)).toContain('WARNING: settings.store.quotaBytes');
  });

  test('warns if the network policy shuts out the PodMonitor', async () => {
    const notesWith = async (networkPolicy: object | null): Promise<string> => {
      const values = JSON.stringify({ podMonitor: { enabled: true }, networkPolicy });
      return (await runHelm(helm, ['install', 'kvorum', chartPath, '--dry-run=client', '--values', '-'], values))
        .stdout;
    };
    expect(await notesWith({ enabled: true })).toContain(
      '\nWARNING: the network policy keeps Prometheus from scraping',
    );
    expect(await notesWith({ enabled: true, clients: [{ namespaceSelector: {} }] })).not.toContain('WARNING');
    // The values of an older chart, as `helm upgrade --reuse-values` passes them.
    expect(await notesWith(null)).toContain('Check the cluster');
  });

  test('lets unready pods find each other, and allows one disruption', async () => {
    const manifests = await render(helm);
    expect(statefulSetOf(manifests)).toMatchObject({
      podManagementPolicy: 'Parallel',
      serviceName: 'kvorum-peers',
      template: { spec: { containers: [{ securityContext: { readOnlyRootFilesystem: true } }] } },
    });
    expect(manifests.find(({ metadata }) => metadata.name === 'kvorum-peers')?.spec).toMatchObject({
      clusterIP: 'None',
      publishNotReadyAddresses: true,
    });
    expect(specsOf(manifests, 'PodDisruptionBudget')).toMatchObject([{ maxUnavailable: 1 }]);
  });

  test('passes settings through, and restarts the pods only for those', async () => {
    const settings = { wal: { quotaBytes: 2 ** 34 }, etcd: { enabled: false }, leaderLease: true };
    const manifests = await render(helm, { settings });
    const file = manifests.find(({ kind }) => kind === 'ConfigMap')?.data?.['cluster.json'] ?? '';
    expect(parseClusterConfig(JSON.parse(file), 'chart')).toMatchObject({
      node: { wal: settings.wal, leaderLease: true },
      etcd: settings.etcd,
    });
    const denying = await render(helm, { tls: { denied: ['kvorum://kvorum/user/orders'] } });
    const plain = await render(helm);
    expect(statefulSetOf(manifests).template).not.toEqual(statefulSetOf(plain).template);
    expect(statefulSetOf(denying).template).toEqual(statefulSetOf(plain).template);
  });

  test('lets an extra flag replace one of its own, because kvorum refuses a repeated option', async () => {
    const extraArgs = ['--log-level', 'debug'];
    const { args = [] } = statefulSetOf(await render(helm, { extraArgs })).template.spec.containers[0] ?? {};
    expect([args.filter((arg) => arg.startsWith('--log-level')), args.slice(-2)]).toEqual([['--log-level'], extraArgs]);
  });

  test('passes a moment to the restore', async () => {
    const restore = { volume: 'backups', file: 'hourly', extraArgs: ['--time=2026-01-30T14:07:00+01:00'] };
    const manifests = await render(helm, { restore, extraVolumes: [{ name: 'backups', emptyDir: {} }] });
    const args: unknown = expect.arrayContaining(['/mnt/restore/hourly', ...restore.extraArgs]);
    expect(statefulSetOf(manifests).template.spec).toMatchObject({ initContainers: [{ args }] });
  });

  test('spreads over zones without blocking a pod, unless the user asks for more or less', async () => {
    const constraintsWith = async (values: object): Promise<unknown> =>
      Reflect.get(statefulSetOf(await render(helm, values)).template.spec, 'topologySpreadConstraints');
    const labelSelector = {
      matchLabels: { 'app.kubernetes.io/name': 'kvorum', 'app.kubernetes.io/instance': 'kvorum' },
    };
    const zones = { topologyKey: 'topology.kubernetes.io/zone', maxSkew: 1, labelSelector };
    expect(await constraintsWith({})).toEqual([{ ...zones, whenUnsatisfiable: 'ScheduleAnyway' }]);
    expect(await constraintsWith({ zoneSpread: 'required' })).toEqual([
      { ...zones, whenUnsatisfiable: 'DoNotSchedule' },
    ]);
    expect(await constraintsWith({ zoneSpread: 'none' })).toBeUndefined();
    const topologySpreadConstraints = [{ topologyKey: 'rack', maxSkew: 2 }];
    expect(await constraintsWith({ topologySpreadConstraints })).toEqual(topologySpreadConstraints);
  });

  test('gives priorities by pod number, and writes none for the other pods', async () => {
    const manifests = await render(helm, { leaderPriorities: [0, 2] });
    const file = manifests.find(({ kind }) => kind === 'ConfigMap')?.data?.['cluster.json'] ?? '';
    expect(parseClusterConfig(JSON.parse(file), 'chart').priorityOf).toEqual(new Map([['kvorum-1', 2]]));
    expect((await template(helm, { leaderPriorities: [1, 1, 1, 1] })).stderr).toContain('there are only 3 pods');
  });

  test('has a network policy that admits its own pods, and no other source that is not listed', async () => {
    const [api, health] = ['api', 'health'].map((port) => ({ protocol: 'TCP', port }));
    const closed = await render(helm, { networkPolicy: { enabled: true }, offsite: offsiteValues });
    const podNames = [...JSON.stringify(closed).matchAll(/"app.kubernetes.io\/name":"([^"]+)"/g)].map(
      ([, name]) => name,
    );
    const matchExpressions = [{ values: [...new Set(podNames)].sort() }];
    const ownRules = [{ from: [{ podSelector: { matchExpressions } }], ports: [api] }, { ports: [health] }];
    expect(specsOf(closed, 'NetworkPolicy')).toMatchObject([{ policyTypes: ['Ingress'], ingress: ownRules }]);
    const clients = [{ podSelector: { matchLabels: { app: 'orders' } } }];
    const open = await render(helm, {
      networkPolicy: { enabled: true, clients },
      settings: { etcd: { listen: ':2379' } },
    });
    expect(specsOf(open, 'NetworkPolicy')).toMatchObject([
      { ingress: [...ownRules, { from: clients, ports: [api, { port: 2379 }] }] },
    ]);
    const service = { ports: [{ name: 'api' }, { name: 'etcd', port: 2379 }] };
    expect(specsOf(open, 'Service')).toMatchObject([service, service]);
    expect(specsOf(await render(helm), 'NetworkPolicy')).toEqual([]);
    expect((await template(helm, { networkPolicy: { clients } })).stderr).toContain('restricts nothing');
  });

  test('gives the initial access from a secret to the node and to its restore', async () => {
    const restoring = {
      restore: { volume: 'backups', file: 'a.backup' },
      extraVolumes: [{ name: 'backups', emptyDir: {} }],
    };
    const manifests = await render(helm, { ...restoring, initialAccess: { secretName: 'access' } });
    const including = (item: unknown): unknown => expect.arrayContaining([item]);
    const container = {
      args: including('--initial-access=/etc/kvorum/access/access.yaml'),
      volumeMounts: including({ name: 'initial-access', mountPath: '/etc/kvorum/access', readOnly: true }),
    };
    expect(statefulSetOf(manifests).template.spec).toMatchObject({
      initContainers: [container],
      containers: [container],
      volumes: including({
        name: 'initial-access',
        secret: { secretName: 'access', optional: true, defaultMode: 0o440 },
      }),
    });
  });

  test('has cert-manager issue the secrets that the pods mount', async () => {
    const manifests = await render(helm, {
      replicas: 5,
      clusterName: 'shop',
      tls: { issuerRef: { name: 'ca' } },
    });
    expect(specsOf(manifests, 'Certificate')).toMatchObject([
      ...[0, 1, 2, 3, 4].map((n) => ({
        secretName: `kvorum-${n}-tls`,
        uris: [`kvorum://shop/node/kvorum-${n}`],
      })),
      {
        secretName: 'kvorum-client-tls',
        uris: ['kvorum://shop/user/admin'],
        usages: ['digital signature', 'client auth'],
      },
    ]);
  });

  test('adds names and addresses to the certificates of the nodes', async () => {
    const tls = { issuerRef: { name: 'ca' }, extraDnsNames: ['localhost'], extraIpAddresses: ['127.0.0.1', '::1'] };
    const node = { dnsNames: expect.arrayContaining(['localhost', 'kvorum']), ipAddresses: tls.extraIpAddresses };
    expect(specsOf(await render(helm, { tls }), 'Certificate')).toMatchObject([node, node, node, {}]);
  });

  test('serves the names of its services without TLS, beside those of the user', async () => {
    const settings = { http: { hosts: ['kv.example'] } };
    const manifests = await render(helm, { insecure: true, tls: { enabled: false }, settings });
    const file = manifests.find(({ kind }) => kind === 'ConfigMap')?.data?.['cluster.json'] ?? '';
    const names = ['kvorum', 'kvorum.default', 'kvorum.default.svc', 'kvorum.default.svc.cluster.local.'];
    expect(parseClusterConfig(JSON.parse(file), 'chart').http?.hosts).toEqual(
      expect.arrayContaining(['kv.example', ...names, 'kvorum-peers', 'kvorum-1.kvorum-peers']),
    );
  });

  test('checks an upgrade in a pod that no service selects, unless that is overridden', async () => {
    const args = expect.arrayContaining(['check-rollout', '--nodes=kvorum-0,kvorum-1,kvorum-2']) as unknown;
    const labels = { 'app.kubernetes.io/name': 'kvorum-check' };
    expect((await render(helm)).find(({ kind }) => kind === 'Job')).toMatchObject({
      metadata: { annotations: { 'helm.sh/hook': 'pre-upgrade' } },
      spec: { template: { metadata: { labels }, spec: { containers: [{ args }] } } },
    });
    expect(specsOf(await render(helm, { skipUpgradeCheck: true }), 'Job')).toEqual([]);
  });

  test('with a CA bundle, pods and the PodMonitor trust nothing else; uids can be left to the platform', async () => {
    const manifests = await render(helm, {
      fullnameOverride: 'shop',
      tls: { caBundle: { secret: 'roots', key: 'pem' } },
      podMonitor: { enabled: true, labels: { release: 'prometheus' } },
      podSecurityContext: { runAsUser: null, runAsGroup: null, fsGroup: null },
    });
    const text = JSON.stringify(manifests);
    expect(new Set(text.match(/[\w{}/-]+\/ca\.crt/g))).toEqual(new Set(['/etc/kvorum/trust/ca.crt']));
    expect(text).not.toMatch(/"(runAsUser|runAsGroup|fsGroup)"/);
    const tlsConfig = { serverName: 'shop.default.svc', ca: { secret: { name: 'roots', key: 'pem' } } };
    const relabelings = [{ targetLabel: 'job', replacement: 'shop-kvorum' }, { targetLabel: 'instance' }];
    expect(manifests.find(({ kind }) => kind === 'PodMonitor')).toMatchObject({
      metadata: { labels: { release: 'prometheus' } },
      spec: { podMetricsEndpoints: [{ port: 'api', scheme: 'https', tlsConfig, relabelings }] },
    });
  });

  test.each([
    [{ restore: { file: 'a.backup' } }, 'restore.volume must name'],
    [{ restore: { volume: 'backups' } }, 'need restore.file'],
    [{ restore: { extraArgs: ['--revision=5'] } }, 'need restore.file'],
    [{ tls: { caBundle: { configMap: 'a', secret: 'b' } } }, 'set one of them'],
    [{ replicas: 1 }, 'replicas must be 3, 5 or 7, not 1'],
    [{ replicas: 4 }, 'replicas must be 3, 5 or 7, not 4'],
    [{ replicas: 'three' }, 'replicas'],
    [{ replicaCount: 3 }, 'replicaCount'],
    [{ fullnameOverride: 'a.b' }, 'the name "a.b" must be at most 52'],
    [{ fullnameOverride: 'a'.repeat(53) }, 'must be at most 52'],
    [{ clusterName: 'a/b' }, 'clusterName'],
    [{ ports: { health: 7401 } }, 'are both 7401'],
    [{ persistence: { size: '20GB' } }, 'size'],
    [{ resources: { limits: { memory: '1GB' } } }, 'memory'],
    [{ tls: { enabled: false } }, 'set insecure=true'],
    [{ tls: { clients: 'none' } }, 'set insecure=true'],
    [{ insecure: true, tls: { enabled: false, issuerRef: { name: 'ca' } } }, 'have no effect'],
    [{ tls: { denied: ['kvorum://other/user/orders'] } }, 'tls.denied has the entry'],
    [{ tls: { extraDnsNames: ['localhost'] } }, 'need tls.issuerRef.name'],
    [{ tls: { issuerRef: { name: 'ca' }, extraIpAddresses: ['localhost'] } }, 'extraIpAddresses'],
    [{ settings: { members: [] } }, 'settings.members is written by the chart'],
    [{ settings: { raft: { heartbeatMs: 50 } } }, 'heartbeatMs'],
    [{ settings: { raft: { heartbeatIntervalMs: 0 } } }, 'heartbeatIntervalMs'],
    [{ extraArgs: ['--data-dir=/data'] }, 'extraArgs must not contain --data-dir'],
    [{ extraEnv: [{ name: 'KVORUM_NODE', value: 'n1' }] }, 'extraEnv must not set KVORUM_NODE'],
    [{ podLabels: { 'app.kubernetes.io/name': 'x' } }, 'podLabels must not set'],
  ])('rejects %j', async (values, message) => {
    expect(await template(helm, values)).toMatchObject({ code: 1, stderr: expect.stringContaining(message) });
  });
});
