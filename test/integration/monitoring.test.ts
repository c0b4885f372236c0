// The alert rules and the dashboard of deploy/monitoring, against promtool and a Prometheus that scrapes a cluster.

import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { z } from 'zod';
import { diskBaseBytes, diskBytesPerDataByte } from '../../src/server/resources/disk-sizing.js';
import { gibibyte } from '../../src/base/settings.js';
import type { Diagnosis } from '../../src/cli/doctor/diagnosis.js';
import { log } from '../../src/kit/index.js';
import { issued } from '../certificates/helpers.js';
import { startUnhealthyCluster, type UnhealthyCluster } from '../e2e/unhealthy-cluster.js';
import { blocksOf, readPage, root } from '../e2e/doc-examples.js';
import { cleanUpAll, connectTo, runCommand, startProgram, temporaryDirectory } from '../e2e/processes.js';
import { freePorts } from '../ports.js';
import { until } from '../waiting.js';
import { describeWithProgram } from './programs.js';

interface Rule {
  readonly alert: string;
  readonly expr: string;
  readonly annotations: { readonly runbook: string };
}

interface Dashboard {
  readonly templating: { readonly list: readonly { readonly type: string; readonly query: string }[] };
  readonly panels: readonly { readonly targets?: readonly { readonly expr: string }[] }[];
}

const pathOf = (name: string): string => join(root, 'deploy/monitoring', name);
const read = (name: string): string => readFileSync(pathOf(name), 'utf8');
const rules = (parse(read('alerts.yml')) as { groups: { rules: Rule[] }[] }).groups.flatMap((group) => group.rules);
const dashboard = JSON.parse(read('dashboard.json')) as Dashboard;

afterAll(cleanUpAll);

test('every alert has a runbook entry, and rule tests in which it fires and stays quiet', () => {
  const names = rules.map(({ alert }) => alert);
  expect([...readPage('operations/runbook.md').matchAll(/^## (.*)/gm)].map(([, name]) => name)).toEqual(names);
  expect(rules.map(({ annotations }) => annotations.runbook)).toEqual(
    names.map((name) => `docs/operations/runbook.md#${name.toLowerCase()}`),
  );
  const { tests } = parse(read('alerts.test.yml')) as { tests: { name: string }[] };
  expect(tests.map(({ name }) => name)).toEqual(names.flatMap((name) => [`${name} fires`, `${name} stays quiet`]));
});

test('the alert and the manual state the sizing rule that nodes use', () => {
  const [factor, gibibytes] = [diskBytesPerDataByte, diskBaseBytes / gibibyte];
  const { expr } = rules.find(({ alert }) => alert === 'KvorumDiskSpaceLow') ?? expect.fail();
  expect(expr).toMatch(/ < kvorum_disk_required_bytes$/);
  expect(readPage('operations/capacity.md')).toContain(
    `${factor} times the size of the live data, plus ${gibibytes} GiB`,
  );
});

describeWithProgram('promtool', 'promtool', (promtool) => {
  test('passes the rule tests', async () => {
    const { code, stdout, stderr } = await startProgram(promtool, ['test', 'rules', pathOf('alerts.test.yml')]).result;
    expect(code, stdout + stderr).toBe(0);
  });
});

describeWithProgram('prometheus', 'a Prometheus that scrapes a cluster', (prometheus) => {
  let cluster: UnhealthyCluster;
  let url: string;
  let backupDirectory: string;

  async function api<Data>(path: string, parameters: Record<string, string> = {}): Promise<Data> {
    const response = await fetch(`${url}/api/v1/${path}?${new URLSearchParams(parameters).toString()}`);
    const { data, error } = (await response.json()) as { data: Data; error?: string };
    if (error !== undefined) throw new Error(error);
    return data;
  }

  /** Fills in the dashboard's variables as Grafana does. */
  const filled = (query: string): string =>
    query.replaceAll('$job', 'kvorum').replaceAll('$namespace', '.*').replaceAll('$__rate_interval', '1m');

  async function untilFiring(expected: readonly string[], resolved?: RegExp): Promise<string[]> {
    let firing: string[] = [];
    const poll = async (): Promise<boolean> => {
      await cluster.client.delete('absent');
      const { alerts } = await api<{ alerts: { labels: Record<string, string> }[] }>('alerts');
      firing = alerts.map(({ labels: { alertname, instance = '', peer } }) => {
        const index = cluster.endpoints.indexOf(instance);
        return `${alertname} ${peer ?? (index === -1 ? 'cluster' : `n${index + 1}`)}`;
      });
      return expected.every((alert) => firing.includes(alert)) && !firing.some((alert) => resolved?.test(alert));
    };
    await until(poll, expected.join(', '), () => firing);
    return firing;
  }

  beforeAll(async () => {
    backupDirectory = join(temporaryDirectory(), 'backups');
    const backup = { directory: backupDirectory, intervalMs: 2_000, keep: 1 };
    cluster = await startUnhealthyCluster({ store: { quotaBytes: 100_000 }, backup });
    const { directory, endpoints, tls } = cluster;
    // The documented configuration, with this cluster's addresses and files. Alerts fire without their delay.
    const [documented = ''] = blocksOf(readPage('operations/monitoring.md'), 'yaml');
    const config = parse(documented) as { scrape_configs: object[] };
    const job = {
      ...config.scrape_configs[0],
      tls_config: { ca_file: tls.ca, cert_file: tls.cert, key_file: tls.key },
      static_configs: [{ targets: endpoints }],
    };
    const [kitJob] = parse(blocksOf(readPage('guides/kit.md'), 'yaml')[0] ?? '') as object[];
    const firstNode = [{ targets: endpoints.slice(0, 1) }];
    const jobs = [job, { ...job, ...kitJob, scrape_interval: '2s', static_configs: firstNode }];
    const global = { scrape_interval: '1s', evaluation_interval: '1s' };
    writeFileSync(join(directory, 'prometheus.yml'), stringify({ ...config, global, scrape_configs: jobs }));
    writeFileSync(join(directory, 'alerts.yml'), read('alerts.yml').replace(/^ +for: .*\n/gm, ''));
    const address = `127.0.0.1:${(await freePorts(1))[0]}`;
    url = `http://${address}`;
    const flags = ['--config.file=prometheus.yml', '--storage.tsdb.path=tsdb', `--web.listen-address=${address}`];
    startProgram(prometheus, flags, { cwd: directory });
  });

  test('raises the alerts for a slow disk, a nearly full disk and an expiring certificate', async () => {
    const expected = ['KvorumSlowDisk n3', 'KvorumDiskSpaceLow n2', 'KvorumCertificateExpiring n1'];
    // A backup can fail once during an election.
    const firing = await untilFiring(expected, /BackupFailing/);
    expect(firing.filter((alert) => /Certificate|Quota|BackupFailing|Diverged|NoSpace/.test(alert))).toEqual([
      'KvorumCertificateExpiring n1',
    ]);
  });

  test('raises one alert for a client certificate that is about to expire', async () => {
    const pem = readFileSync(cluster.tls.ca, 'utf8');
    const key = createPrivateKey(readFileSync(join(cluster.directory, 'certs/ca.key')));
    const { clusterName } = await cluster.credentials.current();
    const options = { cluster: clusterName, during: { fromMs: 0, toMs: Date.now() + 86_400_000 } };
    await connectTo(
      cluster.endpoints,
      issued({ pem, key, certificate: new X509Certificate(pem) }, 'user/orders', options),
    );
    const expected = ['KvorumClientCertificateExpiring cluster'];
    expect((await untilFiring(expected)).filter((alert) => alert.includes('ClientCert'))).toEqual(expected);
  });

  test('has every metric that a rule uses', async () => {
    const used = new Set(rules.flatMap(({ expr }) => expr.match(/\b(kvorum|process|nodejs)_\w+/g) ?? []));
    // Only a log with a retention has the metrics of one.
    const orders = log(cluster.client, 'orders/', { Placed: z.number() }, { keepMs: 86_400_000 });
    await orders.publish({ type: 'Placed', data: 1 });
    // The first request loads the kit, which can take longer than a scrape may.
    expect(await cluster.get(cluster.endpoints[0] ?? '', '/v1/kit/metrics?prefix=emails/')).toContain(
      'kvorum_kit_dead',
    );
    let missing: string[] = [];
    const poll = async (): Promise<boolean> => {
      const names = await api<string[]>('label/__name__/values');
      missing = [...used].filter((name) => !names.includes(name));
      return missing.length === 0;
    };
    expect(await until(poll, 'all metrics', () => missing)).toBe(true);
  });

  test('returns data for every query of the dashboard', async () => {
    const queries = dashboard.panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => filled(expr)));
    for (const { query } of dashboard.templating.list.filter(({ type }) => type === 'query'))
      queries.push(filled(/^label_values\((.*), \w+\)$/.exec(query)?.[1] ?? query));
    expect(queries.length).toBeGreaterThan(30);
    // The HTTP API has no series before its first response.
    await cluster.get(cluster.endpoints[0] ?? '', '/v1/openapi.json');
    for (const query of queries) {
      await until(async () => {
        // A latency has no value without requests.
        await Promise.all([cluster.client.delete('absent'), cluster.client.get('absent')]);
        const { result } = await api<{ result: { value: [number, string] }[] }>('query', { query });
        return result.some(({ value }) => Number.isFinite(Number(value[1])));
      }, query);
    }
  });

  test('raises the alerts for the quota and an unusable backup directory, and the doctor agrees', async () => {
    // Repeated, because a node may create the directory again in between.
    await until(() => {
      rmSync(backupDirectory, { recursive: true, force: true });
      writeFileSync(backupDirectory, '');
      return true;
    }, 'a file in place of the backup directory');
    await cluster.client.put('large', new Uint8Array(85_000));
    await untilFiring(['KvorumQuotaWarning cluster', 'KvorumBackupFailing n1', 'KvorumBackupTooOld n1']);
    await cluster.client.put('larger', new Uint8Array(20_000));
    await untilFiring(['KvorumQuotaReached cluster']);
    // The alert fires for the first node at the quota, which need not be n1.
    await until(async () => {
      const query = `kvorum_store_quota_exceeded{instance="${cluster.endpoints[0]}"} == 1`;
      return (await api<{ result: unknown[] }>('query', { query })).result.length === 1;
    }, 'a scrape of n1 at the quota');
    const findings = await until(async () => {
      const { stdout } = await runCommand(['doctor', '--json'], { environment: cluster.environment });
      const ofNode = (JSON.parse(stdout) as Diagnosis).findings.filter(({ node }) => node === 'n1');
      const checks = ofNode.map(({ check }) => check);
      // A stalled machine can hide the node or its metrics.
      return !checks.includes('members') && checks.includes('backups') && ofNode;
    }, 'a diagnosis of n1');
    const critical = findings.filter(({ check, severity }) => severity === 'critical' && check !== 'fsync');
    expect(critical.map(({ check }) => check)).toEqual(['quota', 'backups']);
    expect(await untilFiring(['KvorumQuotaReached cluster'])).not.toContain('KvorumNoSpace n1');
  });

  test('raises the alerts for a dead member', async () => {
    await cluster.stop('n2');
    const expected = ['KvorumMemberDown n2', 'KvorumMemberUnavailable n2', 'KvorumNoFailureTolerance cluster'];
    expect(await untilFiring(expected)).toEqual(expect.arrayContaining(expected));
    const { groups } = await api<{ groups: { rules: { health: string }[] }[] }>('rules');
    expect(groups.flatMap((group) => group.rules.map(({ health }) => health))).toEqual(rules.map(() => 'ok'));
  });
});
