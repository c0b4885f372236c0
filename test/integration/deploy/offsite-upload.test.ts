// Runs the job of docs/operations/offsite.md against an S3 server and a node with TLS and access control. Its command
// and variables come from the systemd unit or the rendered CronJob. The last test deletes the cluster.

import { randomBytes } from 'node:crypto';
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { parse } from 'yaml';
import type { KvorumClient } from '../../../src/client/index.js';
import { blocksOf, readPage, root } from '../../e2e/doc-examples.js';
import {
  cleanUpAll,
  commandPath,
  connectTo,
  startCommand,
  startProgram,
  temporaryDirectory,
  untilPrints,
  type RunningCommand,
} from '../../e2e/processes.js';
import { variants } from '../../iterations.js';
import { freePorts } from '../../ports.js';
import { until } from '../../waiting.js';
import { describeWithProgram } from '../programs.js';
import { Bucket, type Fault } from './bucket.js';
import { offsitePodOf, render } from './chart.js';

type Variables = Record<string, string>;

const page = readPage('operations/offsite.md');
const unit = readFileSync(join(root, 'deploy/systemd/kvorum-offsite.service'), 'utf8');
const identity = await generateX25519Identity();
const recipient = await identityToRecipient(identity);
/** Larger than one read from a socket, so that an upload can be cut in the middle. */
const largeValue = randomBytes(300_000);

afterAll(cleanUpAll);

describeWithProgram('rclone', 'the off-site job', (rclone) => {
  const bucket = new Bucket();
  /** Stands for the root of the file system. */
  const machine = temporaryDirectory();
  const configDirectory = join(machine, 'etc/kvorum');
  let address: string;
  let node: RunningCommand;
  let client: KvorumClient;
  let clusterId: string;

  const local = (text: string): string =>
    text
      .replace(/\/opt\/kvorum\/(node_modules\/kvorum\/)?/, root)
      .replace(/\/(etc\/kvorum|var\/lib\/kvorum|var\/tmp|mnt\/scratch)/g, `${machine}$&`)
      .replace('age1...', recipient);
  const copyName = (time: string, owner = clusterId): string => `offsite-${time}Z-${owner}-0123456789abcdef.backup.age`;
  const finalNames = (): string[] => bucket.files().filter((name) => !name.endsWith('.partial'));

  /** Runs a command without any inherited variable, so that rclone uses nothing but the test's configuration. */
  function start(command: readonly string[], variables: Variables): RunningCommand {
    const all = {
      HOME: machine,
      KVORUM_TIMEOUT: '60s',
      RCLONE_RETRIES: '1',
      RCLONE_LOW_LEVEL_RETRIES: '1',
      ...variables,
      KVORUM_ENDPOINTS: address,
      PATH: [join(machine, 'bin'), dirname(rclone), '/usr/bin', '/bin'].join(delimiter),
    };
    const assignments = Object.entries(all).map(([name, value]) => `${name}=${local(value)}`);
    return startProgram('env', ['-i', ...assignments, ...command.map(local)], { cwd: configDirectory, ownGroup: true });
  }

  function startService(changes: Variables = {}): RunningCommand {
    const file = blocksOf(page, 'ini').find((block) => block.startsWith('KVORUM_')) ?? '';
    const lines = [...unit.matchAll(/^Environment=(\w+)=(.*)$/gm), ...file.matchAll(/^(\w+)=(.*)$/gm)];
    const variables = Object.fromEntries(lines.map(([, name = '', value = '']) => [name, value]));
    return start(/^ExecStart=(.*)$/m.exec(unit)?.[1]?.split(' ') ?? [], { ...variables, ...changes });
  }

  async function succeeds({ result }: RunningCommand): Promise<string> {
    const { code, stdout, stderr } = await result;
    expect(code, stderr).toBe(0);
    return stdout;
  }

  /** Runs shell commands as the administrator. */
  function shell(script: string): Promise<string> {
    const tls = { KVORUM_CERT: 'certs/user-admin.crt', KVORUM_CERT_KEY: 'certs/user-admin.key' };
    return succeeds(start(['sh', '-ec', script], { KVORUM_CA: 'certs/ca.crt', ...tls }));
  }

  async function startNode(): Promise<void> {
    const flags = '--cluster /etc/kvorum/cluster.json --node n1 --data-dir /var/lib/kvorum/n1';
    node = startCommand(['start', ...flags.split(' ').map(local)]);
    await untilPrints(node, /listens on/);
    const read = (name: string): string => readFileSync(join(configDirectory, 'certs', name), 'utf8');
    const tls = { ca: read('ca.crt'), cert: read('user-admin.crt'), key: read('user-admin.key') };
    client = await connectTo([address], tls);
  }

  beforeAll(async () => {
    await bucket.start(rclone);
    address = `127.0.0.1:${(await freePorts(1))[0]}`;
    for (const path of ['bin', 'etc/kvorum', 'var/tmp']) mkdirSync(join(machine, path), { recursive: true });
    symlinkSync(process.execPath, join(machine, 'bin/node'));
    writeFileSync(join(machine, 'bin/kvorum'), `#!/bin/sh\nexec node '${commandPath}' "$@"\n`, { mode: 0o755 });
    writeFileSync(join(configDirectory, 'rclone.conf'), bucket.rcloneConfig);
    const cluster = { name: 'shop', tls: {}, members: [{ id: 'n1', address }] };
    writeFileSync(join(configDirectory, 'cluster.json'), JSON.stringify(cluster));
    await shell('kvorum cert init shop; kvorum cert node n1 --cluster cluster.json; kvorum cert user admin');
    await startNode();
    await shell(`${blocksOf(page, 'sh')[0]}kvorum access user put admin --role root; kvorum access enable`);
    await client.put('large', largeValue);
    ({ clusterId } = await client.status());
  });

  beforeEach(() => bucket.reset());

  test('keeps the stated number of copies, and deletes no other file', async () => {
    const [oldest, older, old] = ['20200101T000000000', '20200102T000000000', '20200103T000000000'] as const;
    const abandoned = `${copyName(old)}.partial`;
    const otherCluster = copyName(oldest, `${clusterId.slice(0, -1)}${clusterId.endsWith('0') ? '1' : '0'}`);
    const recently = new Date(Date.now() - 3_600_000).toISOString().replace(/[-:.Z]/g, '');
    const spared = [
      copyName(old),
      copyName('29990101T000000000'),
      `${copyName(recently)}.partial`,
      otherCluster,
      `${otherCluster}.partial`,
      `${copyName(oldest)}.keep`,
      `kept/${copyName(oldest)}`,
      `my-${copyName(oldest)}`,
      'offsite-notes.txt',
    ];
    bucket.add([...spared, copyName(oldest), copyName(older), abandoned]);
    const output = await succeeds(startService({ KVORUM_OFFSITE_KEEP: '2' }));
    const [, uploaded = ''] = /^uploaded and verified offsite:backups\/shop\/(\S+):/.exec(output) ?? [];
    expect(uploaded).toMatch(new RegExp(`^offsite-\\d{8}T\\d{9}Z-${clusterId}-[0-9a-f]{16}\\.backup\\.age$`));
    expect(bucket.files()).toEqual([...spared, uploaded].sort());
    expect(readdirSync(local('/var/tmp'))).toEqual([]);
  });

  test.each(
    variants<[Fault, string]>(
      [['download', 'corrupt'], 'is missing, or differs from the backup'],
      [['upload', 'deny'], 'rclone copyto failed'],
      [['rename', 'deny'], 'rclone moveto failed'],
    ),
  )('after the fault %j, the job fails and the bucket is unchanged', async (fault, message) => {
    const earlier = [copyName('20200101T000000000')];
    bucket.add(earlier);
    bucket.fault = fault;
    const { code, stderr } = await startService({ KVORUM_OFFSITE_KEEP: '1' }).result;
    expect([code, stderr]).toEqual([1, expect.stringContaining(message)]);
    expect([bucket.files(), readdirSync(local('/var/tmp'))]).toEqual([earlier, []]);
  });

  test.each(
    variants<[string, Variables, string]>(
      ['no recipient', { KVORUM_BACKUP_RECIPIENTS: '' }, 'would not be encrypted'],
      ['no client certificate', { KVORUM_CERT: '', KVORUM_CERT_KEY: '', KVORUM_TIMEOUT: '2s' }, 'backup save failed'],
      ['an rclone that uploads nothing', { RCLONE_DRY_RUN: 'true' }, 'is missing, or differs from the backup'],
    ),
  )('with %s, the job fails and the bucket is unchanged', async (_name, changes, message) => {
    const earlier = [copyName('20200101T000000000')];
    bucket.add(earlier);
    const { code, stderr } = await startService({ KVORUM_OFFSITE_KEEP: '1', ...changes }).result;
    expect([code, stderr, bucket.files()]).toEqual([1, expect.stringContaining(message), earlier]);
  });

  test.each(
    variants<[Fault, string]>([['list', 'deny'], 'rclone lsjson failed'], [['list', 'empty'], 'does not list']),
  )('after the fault %j, the job fails and deletes no copy', async (fault, message) => {
    const earlier = copyName('20200101T000000000');
    bucket.add([earlier]);
    bucket.fault = fault;
    const { code, stderr } = await startService({ KVORUM_OFFSITE_KEEP: '1' }).result;
    expect([code, stderr, bucket.files()[0]]).toEqual([1, expect.stringContaining(message), earlier]);
  });

  test('an old copy that cannot be deleted fails the job', async () => {
    const earlier = copyName('20200101T000000000');
    bucket.add([earlier]);
    bucket.fault = ['delete', 'deny', earlier];
    const { code, stderr } = await startService({ KVORUM_OFFSITE_KEEP: '1' }).result;
    expect([code, stderr]).toEqual([1, expect.stringContaining('was uploaded, but old copies could not be deleted')]);
    expect(finalNames()).toHaveLength(2);
  });

  test.each(variants<NodeJS.Signals>('SIGTERM', 'SIGKILL'))(
    '%s during the upload leaves nothing under a final name',
    async (name) => {
      const earlier = [copyName('20200101T000000000')];
      bucket.add(earlier);
      bucket.fault = ['upload', 'hang'];
      const job = startService({ KVORUM_OFFSITE_KEEP: '1' });
      // This server stores an upload while it arrives, as SFTP servers do.
      await until(() => bucket.files().length === 2, 'the beginning of the upload', job.stderr);
      expect(finalNames()).toEqual(earlier);
      const pid = job.child.pid ?? expect.fail();
      // As under systemd, SIGTERM goes to the script, and SIGKILL to all its processes.
      process.kill(name === 'SIGTERM' ? pid : -pid, name);
      const { code, stderr } = await job.result;
      expect(finalNames()).toEqual(earlier);
      if (name === 'SIGKILL') return;
      expect([code, stderr]).toEqual([1, expect.stringContaining('stopped by SIGTERM')]);
      expect(readdirSync(local('/var/tmp'))).toEqual([]);
    },
  );

  describeWithProgram('helm', 'as a CronJob', (helm) => {
    test('uploads a copy with the variables and secrets of its pod', async () => {
      const { offsite } = parse(local(blocksOf(page, 'yaml')[0] ?? '')) as { offsite: object };
      const values = { offsite: { ...offsite, tokenSecret: 'offsite-token', extraArgs: ['--rate-limit=20MB'] } };
      const { containers, volumes } = offsitePodOf(await render(helm, values));
      const [{ command, args, env, volumeMounts }] = containers;
      writeFileSync(join(configDirectory, 'offsite.token'), await shell('kvorum access token create offsite'));
      const secrets: Record<string, Variables> = {
        'offsite-rclone': { 'rclone.conf': 'rclone.conf' },
        'offsite-token': { token: 'offsite.token' },
        'offsite-tls': {
          'ca.crt': 'certs/ca.crt',
          'tls.crt': 'certs/user-offsite.crt',
          'tls.key': 'certs/user-offsite.key',
        },
      };
      for (const { name, mountPath } of volumeMounts.filter((mount) => mount.name !== 'rclone')) {
        mkdirSync(local(mountPath), { recursive: true });
        const secretName = volumes.find((volume) => volume.name === name)?.secret?.secretName ?? '';
        for (const [key, file] of Object.entries(secrets[secretName] ?? {})) {
          cpSync(join(configDirectory, file), join(local(mountPath), key));
        }
      }
      const variables = Object.fromEntries(env.map(({ name, value = '' }) => [name, value]));
      await succeeds(start([...command, ...args], variables));
      expect(bucket.files()).toEqual([expect.stringMatching(/\.backup\.age$/)]);
    });
  });

  test("the page's commands restore a deleted cluster from the newest copy in the bucket", async () => {
    for (const value of ['first', 'second']) {
      await client.put('order', value);
      await succeeds(startService());
    }
    await client.put('order', 'after the last copy');
    bucket.add([`${copyName('29990101T000000000')}.partial`]);
    await client.close();
    node.child.kill('SIGKILL');
    await node.result;
    rmSync(local('/var/lib/kvorum/n1'), { recursive: true });

    writeFileSync(join(configDirectory, 'key.txt'), identity);
    const [download = '', ...restore] = blocksOf(page.slice(page.indexOf('## Restore after')), 'sh');
    // The older copy gets a name that sorts last.
    const rename = 'older=$(ls copies/* | head -n 1); mv "$older" copies/saved.backup.age\n';
    await shell([download, rename, ...restore, 'mv copies/saved.backup.age "$older"'].join(''));
    const copies = readdirSync(join(configDirectory, 'copies'));
    const starts = copies.map((name) => readFileSync(join(configDirectory, 'copies', name), 'latin1').slice(0, 14));
    expect(starts).toEqual(['age-encryption', 'age-encryption']);
    await startNode();
    expect((await client.get('order'))?.text()).toBe('second');
    expect(largeValue.equals((await client.get('large'))?.value ?? Buffer.alloc(0))).toBe(true);

    // The job's user is restored, and the new cluster's first copy displaces none of the old cluster's.
    await succeeds(startService({ KVORUM_OFFSITE_KEEP: '1' }));
    expect(finalNames()).toEqual([...copies, expect.not.stringContaining(clusterId)]);
  });
});
