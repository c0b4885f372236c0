// Checks the limits page of the docs against the code.

import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import type { Setting } from '../../src/base/settings.js';
import { watchWindowBytes } from '../../src/client/watch/subscription.js';
import { kvLimits } from '../../src/kv/commands.js';
import { nodeSettings } from '../../src/server/config/node-config.js';
import { callerHeavyWaitingMax, heavyWaitingMax } from '../../src/server/front/heavy-reads.js';
import { turnFramesMax } from '../../src/server/front/intake.js';
import { connectionOpeningsMax } from '../../src/server/front/session-openings.js';
import { loadingFilesMin } from '../../src/server/space/open-files.js';
import { defaultTransportLimits } from '../../src/transport/limits.js';
import { wireLimits } from '../../src/wire/limits.js';

const rows = readFileSync(new URL('../../docs/limits.md', import.meta.url), 'utf8')
  .split('\n')
  .filter((line) => line.startsWith('| '));

const mebibyte = 1_048_576;
const words = (value: number): string =>
  value % mebibyte === 0 ? `${value / mebibyte} MiB` : value.toLocaleString('en');

function rowOf(start: string): string {
  return rows.find((row) => row.startsWith(`| ${start}`)) ?? expect.unreachable(`no row ${start}`);
}

test.each(Object.entries<Setting>(nodeSettings.limits))(
  'limits.%s is documented with its default',
  (name, setting) => {
    const row = rows.find((line) => line.includes(`\`limits.${name}\``)) ?? '';
    expect(row).toContain(name.endsWith('Percent') ? `${setting.default} %` : words(setting.default));
  },
);

test.each([
  ['files and sockets', loadingFilesMin],
  ['connections that have not said', defaultTransportLimits.strangersMax],
  ['TLS handshakes at once', defaultTransportLimits.handshakesMax],
  ['answers that one client', defaultTransportLimits.clientBufferedBytesMax],
  ['one message', wireLimits.messageBytesMax],
  ['one message', wireLimits.elementsMax],
  ['handled in one turn', turnFramesMax],
  ['… waiting', heavyWaitingMax],
  ['… waiting', callerHeavyWaitingMax],
  ['… ranges of one', wireLimits.watchRangesMax],
  ['… ranges of one', wireLimits.streamArgumentBytesMax],
  ['… sent ahead', watchWindowBytes],
  ['of the cluster', kvLimits.sessionsMax],
  ['opened on one connection', connectionOpeningsMax],
  ['writes of one session', kvLimits.sessionWindow],
  ['a key', kvLimits.keyBytesMax],
  ['a value', kvLimits.valueBytesMax],
  ['keys that one', kvLimits.commandKeysMax],
])('%s: %i', (start, value) => {
  expect(rowOf(start)).toContain(words(value));
});
