// Mutants of the windows that keep snapshots, streams and mirrors moving over a long link.

import { mutant, type Mutant } from './mutant.js';

const windows = 'test/server/snapshots/snapshot-windows.test.ts';
const peers = 'test/server/peers/peers.test.ts';
const mirror = 'test/cli/mirror-pipeline.slow.test.ts';

export const transferWindowMutants: readonly Mutant[] = [
  mutant(
    'TW1',
    'a receiver that announces no window gets a third chunk',
    ['server/snapshots/receive-window.ts', 'unackedChunksMin = 2', 'unackedChunksMin = 3'],
    [windows, 'a receiver that announces no window gets two full chunks at a time'],
  ),
  mutant(
    'TW2',
    'a window is announced to 0.3.0',
    ['server/peers/peers.ts', '{ ...frame, windowBytes: undefined }', 'frame'],
    [peers, 'announces a window only to a member that accepts one'],
  ),
  mutant(
    'TW3',
    'a snapshot fills the window of the receiver on a slow link',
    ['server/snapshots/outgoing.ts', 'this.congestionWindow?.isOpen === false || ', ''],
    [windows, 'a transfer finishes close to the source while writes take a third of the bandwidth'],
  ),
  mutant(
    'TW4',
    'a receiver accepts chunks beyond its window',
    ['server/snapshots/receiver.ts', ' || !incoming.window.fits(chunk.records)', ''],
    ['test/server/snapshots/snapshot-receiver.test.ts', 'chunks beyond the announced bytes close the link'],
  ),
  mutant(
    'TW5',
    'snapshot chunks fill the buffer of a link',
    ['server/peers/peers.ts', '>= snapshotBacklogBytesMax', '>= Infinity'],
    [peers, 'leaves space in the buffer of the link for heartbeats'],
  ),
  mutant(
    'TW6',
    'a step of a mirror may overtake the one before it',
    ['mirror/target.ts', '{ key: recordKey, value: previous.recordValue }', '{ key: recordKey, exists: true }'],
    [mirror, 'a step that arrives before its predecessor is written after it'],
  ),
  mutant(
    'TW7',
    'a mirror forgets a failed step and writes the next one',
    [
      'mirror/target.ts',
      '.then(() => void this.pendingSteps.shift())',
      '.finally(() => void this.pendingSteps.shift())',
    ],
    [mirror, 'no step is written after one that has failed'],
  ),
  mutant(
    'TW8',
    'the first copy of a mirror continues with a later snapshot',
    ['mirror/source-scan.ts', ' && !batch.isFirst', ''],
    [mirror, 'a copy whose stream is interrupted continues at the same revision'],
  ),
  mutant(
    'TW9',
    'a closed stream keeps the growth of its window',
    ['client/engine/streams.ts', 'window.release();', ''],
    ['test/client/streams.test.ts', 'leaves its growth to later streams when it is closed'],
  ),
];
