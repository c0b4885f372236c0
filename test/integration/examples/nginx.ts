// examples/nginx against a real nginx.

import { chmodSync, cpSync, readFileSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { delimiter, dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, expect, test } from 'vitest';
import { service } from '../../../src/kit/index.js';
import { onCleanup, startProgram, temporaryDirectory, untilPrints } from '../../e2e/processes.js';
import { freePorts } from '../../ports.js';
import { until } from '../../waiting.js';
import { examples, kill, numbers, type Rig } from './rig.js';

export function nginxSuite(rig: Rig, nginx: string): void {
  afterAll(() => rig.killAll());

  async function startInstance(name: string) {
    const running = rig.start(['nginx/instance.js', name]);
    await untilPrints(running, /registered \S+\n/);
    return { ...running, address: /registered (\S+)/.exec(running.stdout())?.[1] ?? '' };
  }

  test('nginx follows the instances, although they and the updater are killed', async () => {
    const directory = temporaryDirectory();
    cpSync(join(examples, 'nginx'), directory, { recursive: true });
    // Under root, nginx's workers run as another user.
    chmodSync(directory, 0o755);
    const [port] = await freePorts(1);
    const read = (name: string): string => readFileSync(join(directory, name), 'utf8');
    writeFileSync(join(directory, 'nginx.conf'), read('nginx.conf').replace(':8080', `:${port}`));
    const server = startProgram(nginx, ['-p', directory, '-c', 'nginx.conf', '-g', 'daemon off;']);
    onCleanup(() => server.child.kill('SIGTERM') && server.result);
    const post = (path: string): Promise<string> =>
      new Promise((resolve, reject) => {
        const options = { host: '127.0.0.1', port, method: 'POST', path: `/api/v1/${path}`, agent: false };
        request(options, (response) => resolve(response.statusCode === 200 ? text(response) : `${response.statusCode}`))
          .on('error', reject)
          .end();
      });
    const untilResponds = (path: string, expected: string) =>
      until(async () => (await post(path)).includes(expected), `${expected} from ${path}`, server.stderr);
    const startUpdater = (bin: string) =>
      rig.start(['nginx/upstreams.js', directory], { PATH: bin + delimiter + process.env['PATH'] });
    await untilResponds('user', '502');

    // This nginx kills the updater after it has replaced the file, instead of reloading.
    const bin = temporaryDirectory();
    const script = `#!/bin/sh\ncase "$*" in *"-s reload") kill -9 $PPID;; *) exec '${nginx}' "$@";; esac\n`;
    writeFileSync(join(bin, 'nginx'), script, { mode: 0o755 });
    const [doomed, survivor, order] = await Promise.all([
      startInstance('user'),
      startInstance('user'),
      startInstance('order'),
    ]);
    expect((await startUpdater(bin).result).signal).toBe('SIGKILL');
    expect(await post('user')).toBe('502');

    const updater = startUpdater(dirname(nginx));
    await untilResponds('user/1', doomed.address);
    await untilResponds('user/1', survivor.address);
    await untilResponds('order/1', `order at ${order.address}`);

    for (const address of ['127.0.0.1:1; } broken {', '127.0.0.1:70000', '127.0.0.999:1']) {
      await service(rig.kv, 'services/order/').register({ address });
      await untilPrints(updater, new RegExp(`ignored the address "${address}"`));
    }

    await kill(doomed);
    const paths = numbers(1, 20).map((n) => `user/write-${n}`);
    for (const path of paths) await untilResponds(path, survivor.address);
    await until(() => survivor.stdout().includes('write-20'), 'the log of the last request');
    expect(survivor.stdout().match(/user\/write-\d+/g)).toEqual(paths);

    await kill(order);
    const expected = `upstream user {\n  server ${survivor.address};\n}\nupstream order {\n  server 127.0.0.1:1 down;\n}\n`;
    await until(() => updater.stdout().endsWith(`${expected}\n`), 'the dead instances to go', updater.stdout);
    await untilResponds('order', '502');
    await untilResponds('order', (await startInstance('order')).address);
  });
}
