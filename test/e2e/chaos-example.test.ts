// One planted bug of examples/chaos, from the command line to the kept data. The release tier has the other bugs and
// seeds, at the default duration. Also tests the shutdown of the example's service.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, expect, test } from 'vitest';
import { plantedBugs, programs, runPrograms } from '../chaos/planted-bugs.js';
import { freePorts } from '../ports.js';
import { cleanUpAll, startProgram, startSingleNode, untilPrints } from './processes.js';

afterEach(cleanUpAll);

test('the default faults find a watch that resumes without its revision, and the report shows the keys', async () => {
  const ports = await freePorts(3);
  // The second fault kills the service. The run is too short to outlast its lock, which would postpone the kill.
  const flags = ['--seed', '1', '--seconds', '20', '--verbose', '--port', String(ports[0])];
  const { code, stdout, directory, verdict, findings } = await runPrograms(programs.shop, [plantedBugs.watch], flags);
  expect(findings, stdout).toMatch(plantedBugs.watch.symptom);
  expect(code).toBe(16);
  expect(verdict.programChanges).toBeGreaterThan(0);
  expect(verdict.programs.filter(({ connections }) => connections > 0)).toHaveLength(3);
  expect(stdout).toMatch(/^ {2}app1: .*\n {4}\d+ connections?; met \d+ faults? \(.*app-(kill|restart)/m);
  expect(stdout).toMatch(/^ {4}\| \d+ orders were never shipped$/m);
  expect(stdout).toContain(`open the data: kvorum dev --data-dir ${join('out', 'data')}\n`);

  const report = readFileSync(join(directory, 'out', 'report.html'), 'utf8');
  const [history = ''] = /<table id="key-history"[^]*?<\/table>/.exec(report) ?? [];
  const [, orders] = /^(\d+) orders, /m.exec(findings) ?? [];
  expect(history.match(/<td>orders\/[\w-]+<td>one book/g)).toHaveLength(Number(orders));
  expect(history).not.toMatch(/<td>(chaos|kvorum)\//);
  const cluster = readFileSync(join(directory, 'out', 'data', 'cluster.json'), 'utf8');
  for (const port of ports) expect(cluster).toContain(`127.0.0.1:${port}`);
});

test('the service exits cleanly if it is stopped between two attempts', async () => {
  const { client, environment } = await startSingleNode();
  // Every attempt to watch now fails at once, so the service is nearly always in the pause before the next.
  await client.put('position', 'no number');
  const path = fileURLToPath(new URL('../../examples/chaos/service.js', import.meta.url));
  const service = startProgram(process.execPath, [path], { environment });
  await untilPrints(service, /retrying after INVALID_ARGUMENT/);
  service.child.kill('SIGTERM');
  expect(await service.result).toMatchObject({ code: 0, stderr: '' });
});
