// Drives the space core from the text files in `scenarios`. Each command is followed by what it leads to, indented by two
// spaces. `npx vitest run test/server/space/scenarios --update` rewrites those lines.
//
//   config NAME=VALUE...   starts a core with the default settings and these changes
//   set NAME=VALUE...      changes the member's state; see `initialState`. Sizes are in MiB
//   measure                a step with a measurement of the disk, half a second later
//   heartbeat [N]          N steps of a heartbeat, 100 ms apart
//   compact                a step in which the leader may propose a compaction
//   report MEMBER MIB      a settled report of a follower's shortage

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { mebibyte } from '../../../src/base/settings.js';
import { formatBytes } from '../../../src/base/units.js';
import { defaultNodeConfig } from '../../../src/server/config/node-config.js';
import type { SpacePlan, SpaceSample } from '../../../src/server/space/core/io.js';
import { Space } from '../../../src/server/space/core/space.js';
import { historyOf } from './history.js';

/** The history has 200 revisions of 1 MiB each, one a second. An entry of the log takes 1 MiB, and a segment 64. */
const initialState = {
  role: 'leader',
  free: 10_000,
  spares: 0,
  isStoreIdle: true,
  hasVoterWithSpace: true,
  base: 0,
  last: 10,
  durable: 10,
  followerMatch: 10,
  followerMode: 'replicate',
  compactedRevision: 0,
  written: 0,
  compacted: 0,
  collected: 0,
  obstacle: 'none',
  isSendingSnapshot: false,
};

class Member {
  readonly state = { ...initialState };
  private nowMs = 0;
  private core = new Space('n1', defaultNodeConfig, this.sample());
  private standing = '';

  run(command: string, words: string[]): string[] {
    const values = Object.fromEntries(
      words.map((word) => word.split('=')).map(([name, value]) => [name, parse(value)]),
    );
    switch (command) {
      case 'config': {
        const { groupMiB = 8, dropHistoryOnLowDisk = true } = values;
        const store = { ...defaultNodeConfig.store, groupBytesMax: groupMiB * mebibyte };
        Object.assign(this.state, initialState);
        this.core = new Space('n1', { ...defaultNodeConfig, store, dropHistoryOnLowDisk }, this.sample());
        this.standing = '';
        return [];
      }
      case 'set':
        expect(Object.keys(initialState)).toEqual(expect.arrayContaining(Object.keys(values)));
        Object.assign(this.state, values);
        return [];
      case 'measure': {
        const { free, spares, isStoreIdle } = this.state;
        return this.step(500, { disk: { freeBytes: free * mebibyte, spareBytes: spares * mebibyte, isStoreIdle } });
      }
      case 'heartbeat':
        return Array.from({ length: Number(words[0] ?? 1) }, () => this.step(100, { isHeartbeat: true })).flat();
      case 'compact':
        return this.step(0, { compactsAtMs: 200_000 });
      case 'report': {
        const bytes = Number(words[1]) * mebibyte;
        const { compactedRevision } = this.state;
        const report = { neededBytes: bytes, wantedBytes: bytes, compactedRevision, isSettled: true };
        this.core.dropper.receive(words[0] ?? '', { kind: 'spaceReport', ...report }, this.sample());
        return [];
      }
      default:
        throw new Error(`unknown command ${command}`);
    }
  }

  private step(elapsedMs: number, occasion: Partial<SpaceSample>): string[] {
    this.nowMs += elapsedMs;
    const plan = this.core.step({ ...this.sample(), ...occasion });
    this.state.base = plan.truncateThroughIndex ?? this.state.base;
    const before = this.standing;
    this.standing = describeStanding(plan);
    return [
      ...describeActions(plan),
      ...(before === this.standing ? [] : [`from now on: ${this.standing || 'no limits'}`]),
    ];
  }

  private sample(): SpaceSample {
    const { role, base, last, durable, followerMatch, followerMode, compactedRevision, ...state } = this.state;
    const truncatableIndex = (keptBytes: number) => 64 * Math.floor((last - keptBytes / mebibyte) / 64);
    const indexes = {
      baseIndex: base,
      lastIndex: last,
      commitIndex: last,
      appliedIndex: last,
      durableAppliedIndex: durable,
    };
    return {
      nowMs: this.nowMs,
      isHeartbeat: false,
      role,
      voters: ['n1', 'n2', 'n3'],
      followers: [{ peer: 'n2', mode: followerMode, matchIndex: followerMatch, lastContactMs: this.nowMs }],
      log: { ...indexes, bytes: (last - base) * mebibyte, sizes: { truncatableIndex, entryBytesBetween: () => 0 } },
      history: historyOf(200, { compactedRevision, bytes: mebibyte }),
      gc: {
        writtenBytes: state.written * mebibyte,
        compactedBytes: state.compacted * mebibyte,
        collectedBytes: state.collected * mebibyte,
        deletedRecordCount: 0,
        hasGarbage: state.collected < state.compacted,
        obstacle: state.obstacle === 'none' ? undefined : state.obstacle,
      },
      isSendingSnapshot: state.isSendingSnapshot,
      storeBytes: () => 0,
      hasVoterWithSpace: () => state.hasVoterWithSpace,
    } as SpaceSample;
  }
}

function parse(text = '') {
  return /^(\d+|true|false)$/.test(text) ? JSON.parse(text) : text;
}

function describeStanding({
  gcLag,
  writeBytesPerSecond,
  applyBytesPerSecond,
  releasesViews,
  delaysBackups,
}: SpacePlan): string {
  const parts = [
    gcLag !== 'none' && `the collector is ${gcLag}`,
    writeBytesPerSecond < Infinity && `write ${formatBytes(writeBytesPerSecond)}/s`,
    applyBytesPerSecond < Infinity && `apply ${formatBytes(applyBytesPerSecond)}/s`,
    releasesViews && 'release views',
    delaysBackups && 'delay backups',
  ];
  return parts.filter(Boolean).join(', ');
}

function describeActions(plan: SpacePlan): string[] {
  const describe = ({ kind, ...fields }: { kind: string }) =>
    Object.entries(fields)
      .filter(([name, value]) => value !== undefined && !name.endsWith('Ms'))
      .reduce((text, [name, value]) => `${text} ${name}=${name.includes('Bytes') ? formatBytes(value) : value}`, kind);
  const lines = [
    plan.compactToRevision !== undefined && `compact to revision ${plan.compactToRevision}`,
    plan.truncateThroughIndex !== undefined && `truncate the log through ${plan.truncateThroughIndex}`,
    plan.dropsSpareSegments === true && 'drop spare segments',
    plan.reclaimWithBytes !== undefined && `reclaim with ${formatBytes(plan.reclaimWithBytes)}`,
    plan.transfersLeadership && 'transfer leadership',
    ...plan.toLeader.map((frame) => `send ${describe(frame)}`),
    ...plan.events.map((event) => `log ${describe(event)}`),
  ];
  return lines.filter((line) => line !== false);
}

const directory = join(import.meta.dirname, 'scenarios');

test.for(readdirSync(directory))('%s', async (name) => {
  const member = new Member();
  const path = join(directory, name);
  const lines = readFileSync(path, 'utf8').split('\n');
  const output = lines
    .filter((line) => !line.startsWith('  '))
    .flatMap((line) => {
      const [command = '', ...words] = line.split(' ');
      return [line, ...(['', '#'].includes(command) ? [] : member.run(command, words).map((result) => `  ${result}`))];
    });
  await expect(output.join('\n')).toMatchFileSnapshot(path);
});
