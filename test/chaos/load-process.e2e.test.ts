// The parent of a load process gets its reports, and no other message.

import { expect, onTestFinished, test, vi } from 'vitest';
import type { LoadReport } from '../../src/chaos/load/messages.js';
import { launchLoad } from '../../src/chaos/runner/processes.js';

test("the messages of Node's watch mode are not taken for reports", async () => {
  // `node --watch` sets this variable, and the children of the watched program inherit it.
  vi.stubEnv('WATCH_REPORT_DEPENDENCIES', '1');
  onTestFinished(() => void vi.unstubAllEnvs());
  const reports: LoadReport[] = [];
  const load = launchLoad((report) => {
    reports.push(report);
    if (report.kind === 'ready') load.send({ kind: 'stop', abort: true });
  });
  onTestFinished(load.kill);
  expect((await load.exitPromise).isCleanExit).toBe(true);
  expect(reports).toEqual([{ kind: 'ready' }]);
});
