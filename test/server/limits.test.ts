// Checks the limits page of the docs against the code.

import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import type { Setting } from '../../src/base/settings.js';
import { watchWindowBytes, watchWindowBytesMax } from '../../src/client/watch/subscription.js';
import { kvLimits } from '../../src/kv/commands.js';
import { nodeSettings } from '../../src/server/config/node-config.js';
import { queuedHeavyReadsPerCallerMax, queuedHeavyReadsMax } from '../../src/server/api/heavy-reads.js';
import { framesPerTickMax } from '../../src/server/api/request-scheduler.js';
import { sessionsPerConnectionMax } from '../../src/server/api/session-limiter.js';
import { startupFileLimitMin } from '../../src/server/resources/open-files.js';
import { defaultTransportLimits } from '../../src/transport/limits.js';
import { wireLimits } from '../../src/wire/limits.js';

const rows = readFileSync(new URL('../../docs/reference/limits.md', import.meta.url), 'utf8')
  .split('\n')
  .filter((line) => line.startsWith('| '));

const mebibyte = 1_048_576;
const message = (value: number): string =>
  value % mebibyte === 0 ? `${value / mebibyte} MiB` : value.toLocaleString('en');

function rowOf(start: string): string {
  return rows.find((row) => row.startsWith(`| ${start}`)) ?? expect.unreachable(`no row ${start}`);
}

test.each(Object.entries<Setting>(nodeSettings.limits))('limits.%s is documented with its default', (name, setting) => {
  const row = rows.find((line) => line.includes(`\`limits.${name}\``)) ?? '';
  expect(row).toContain(name.endsWith('Percent') ? `${setting.default} %` : message(setting.default));
});

test.each([
  ['file descriptors', startupFileLimitMin],
  ['unauthenticated connections', defaultTransportLimits.unauthenticatedMax],
  ['concurrent TLS handshakes', defaultTransportLimits.handshakesMax],
  ['unread responses', defaultTransportLimits.clientBufferedBytesMax],
  ['one message', wireLimits.messageBytesMax],
  ['one message', wireLimits.elementsMax],
  ['requests handled per', framesPerTickMax],
  ['… waiting', queuedHeavyReadsMax],
  ['… waiting', queuedHeavyReadsPerCallerMax],
  ['… ranges per watch', wireLimits.watchRangesMax],
  ['… ranges per watch', wireLimits.streamArgumentBytesMax],
  ['… data sent ahead', watchWindowBytes],
  ['… data sent ahead', watchWindowBytesMax],
  ['open sessions', kvLimits.sessionsMax],
  ['sessions opened per connection', sessionsPerConnectionMax],
  ['writes in flight per session', kvLimits.sessionWindow],
  ['key size', kvLimits.keyBytesMax],
  ['value size', kvLimits.valueBytesMax],
  ['keys deleted', kvLimits.commandKeysMax],
  ['size of the lease table', kvLimits.leaseTableBytesMax],
])('%s: %i', (start, value) => {
  expect(rowOf(start)).toContain(message(value));
});
