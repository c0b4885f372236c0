// Simulates a power loss at every write of `kvorum cert`: the remaining files must work, and the same command
// must finish the job. During a CA rotation, all parties that follow the steps must keep trusting each other.

import type * as Fs from 'node:fs';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { Credentials, type CredentialPems } from '../../src/certificates/credentials.js';
import { initCa } from '../../src/cli/certificates/ca.js';
import { createFile, replaceFile } from '../../src/cli/certificates/files.js';
import { ensureLocalCertificates } from '../../src/cli/certificates/local.js';
import { issueCertificates, signRequests } from '../../src/cli/certificates/issue.js';
import { renewCertificates } from '../../src/cli/certificates/renewal.js';
import { findNextRotationStep, runRotationStep } from '../../src/cli/certificates/rotation.js';
import { createProgram } from '../../src/cli/main.js';
import { exitCodeForError, exitCodes } from '../../src/cli/terminal/exit-codes.js';

/** The simulated power supply: how many more disk writes succeed, and which were attempted. */
const power = vi.hoisted(() => ({ callsLeft: Infinity, calls: [] as string[], hasLinks: true }));

vi.mock('node:fs', async (importActual) => {
  const fs = await importActual<typeof Fs>();
  const changes = ['openSync', 'writeFileSync', 'fsyncSync', 'linkSync', 'renameSync', 'rmSync'] as const;
  const mortal = [...changes, 'mkdirSync' as const].map((name) => {
    const call = fs[name] as (...values: unknown[]) => unknown;
    const callWhilePowered = (...values: unknown[]): unknown => {
      power.calls.push(name);
      if (name === 'linkSync' && !power.hasLinks) throw new Error('ENOTSUP');
      power.callsLeft -= 1;
      if (power.callsLeft >= 0) return call(...values);
      const [file, text] = values;
      // A torn write: part of the text reaches the disk.
      if (name === 'writeFileSync' && power.callsLeft === -1) call(file, String(text).slice(0, 100));
      throw new Error('no power');
    };
    return [name, callWhilePowered] as const;
  });
  return { ...fs, ...Object.fromEntries(mortal) };
});

/** The user's response to prompts. */
const typed = vi.hoisted(() => ({ response: '' }));

vi.mock('../../src/cli/terminal/prompt.js', () => ({ promptLine: () => Promise.resolve(typed.response) }));

const nowMs = Date.now();
let root: string;
let directory: string;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'kvorum-rotation-'));
  directory = join(root, 'certs');
});

afterEach(() => {
  for (const path of [root, `${root}-before`]) rmSync(path, { recursive: true, force: true });
});

/**
 * Repeats `work` from the same initial state, allowing one more call before the power loss each time, until
 * it completes. Returns the number of calls.
 */
function cutAtEachCall(work: () => unknown, afterCut: () => void): number {
  cpSync(root, `${root}-before`, { recursive: true });
  for (let calls = 0; ; calls++) {
    rmSync(root, { recursive: true });
    cpSync(`${root}-before`, root, { recursive: true });
    power.callsLeft = calls;
    try {
      work();
    } catch (error) {
      expect((error as Error).message).toContain('no power');
    }
    const wasCut = power.callsLeft < 0;
    power.callsLeft = Infinity;
    if (!wasCut) {
      rmSync(`${root}-before`, { recursive: true });
      return calls;
    }
    afterCut();
  }
}

const make = (kind: 'node' | 'user', ...names: string[]): unknown =>
  issueCertificates(directory, { kind, names, hosts: [], cluster: undefined, days: 365 }, nowMs);

type Shown = Pick<CredentialPems, 'certificate' | 'key'>;

const textOf = (name: string): { source: string; text: string } => ({
  source: name,
  text: readFileSync(join(directory, name), 'utf8'),
});

/** The certificates that the directory's nodes and users present. */
function shownBy(): Shown[] {
  const names = readdirSync(directory).filter((name) => /^(node|user)-.*\.crt$/.test(name));
  return names.map((name) => ({ certificate: textOf(name), key: textOf(name.replace(/crt$/, 'key')) }));
}

/** Throws unless each CA bundle in `trusted` accepts every certificate in `shown`. */
function expectTrust(trusted: readonly { source: string; text: string }[], shown: readonly Shown[]): void {
  expect(shown.length).toBeGreaterThan(0);
  for (const ca of trusted) for (const own of shown) new Credentials({ ca, ...own }, nowMs);
}

describe('after a crash at any write', () => {
  test('the CA exists, or the same command creates it', () => {
    const calls = cutAtEachCall(
      () => initCa(directory, 'shop', 10, nowMs),
      () => {
        if (!existsSync(join(directory, 'ca.crt'))) initCa(directory, 'shop', 10, nowMs);
        make('node', 'n1');
        expectTrust([textOf('ca.crt')], shownBy());
      },
    );
    expect(calls).toBeGreaterThan(10);
  });

  test('existing certificates work, and the same command creates the rest', () => {
    initCa(directory, 'shop', 10, nowMs);
    const names = ['n1', 'n2'];
    cutAtEachCall(
      () => make('node', ...names),
      () => {
        const isMissing = (name: string): boolean => !existsSync(join(directory, `node-${name}.crt`));
        make('node', ...names.filter(isMissing));
        expect(shownBy()).toHaveLength(2);
        expectTrust([textOf('ca.crt')], shownBy());
      },
    );
    cutAtEachCall(
      () => renewCertificates(directory, { names: [], renewsAll: true }, nowMs),
      () => expectTrust([textOf('ca.crt')], shownBy()),
    );
  });

  test('a local cluster gets the certificates that it lacks', () => {
    const makeAll = (): unknown => ensureLocalCertificates(root, ['n1']);
    cutAtEachCall(makeAll, () => {
      makeAll();
      expect(shownBy()).toHaveLength(2);
      expectTrust([textOf('ca.crt')], shownBy());
    });
  });

  test('the same command creates or signs the request', () => {
    initCa(directory, 'shop', 10, nowMs);
    const far = join(root, 'far');
    const request = join(far, 'user-ann.request');
    const sendRequest = (): unknown => {
      const cluster = { path: 'cluster.json', name: 'shop', hostByNodeId: new Map() };
      return issueCertificates(far, { kind: 'user', names: ['ann'], hosts: [], cluster, days: 1 }, nowMs);
    };
    const sign = (): unknown => signRequests(directory, [request], 1, nowMs);
    cutAtEachCall(sendRequest, () => {
      if (!existsSync(request)) sendRequest();
      sign();
    });
    cutAtEachCall(sign, sign);
  });
});

describe('during a CA rotation', () => {
  beforeEach(() => {
    initCa(directory, 'shop', 3_650, nowMs);
    make('node', 'n1');
    make('user', 'ann');
  });

  test('all parties trust each other, wherever a step is interrupted', () => {
    const first = textOf('ca.crt').text;
    for (const step of [1, 2, 3] as const) {
      // All parties have completed the previous step, and receive this one at different times.
      const [before, shown] = [textOf('ca.crt'), shownBy()];
      const expectAllTrust = (): void => expectTrust([before, textOf('ca.crt')], [...shown, ...shownBy()]);
      expect(findNextRotationStep(directory, nowMs)).toBe(step);
      const calls = cutAtEachCall(
        () => runRotationStep(directory, step, nowMs),
        () => {
          expectAllTrust();
          make('user', 'new');
          expectAllTrust();
          const next = findNextRotationStep(directory, nowMs);
          expect([step, (step % 3) + 1]).toContain(next);
          if (next === step) runRotationStep(directory, step, nowMs);
          expect(findNextRotationStep(directory, nowMs)).toBe((step % 3) + 1);
          expectAllTrust();
        },
      );
      expect(calls).toBeGreaterThan(5);
      expectAllTrust();
    }
    expect(readdirSync(directory).filter((name) => name.startsWith('ca'))).toEqual(['ca.crt', 'ca.key']);
    expect(() => expectTrust([{ source: 'old', text: first }], shownBy())).toThrow('was not issued by');
  });

  test('a certificate renewed after step 1 is trusted by parties that only know the old CA', () => {
    const before = textOf('ca.crt');
    runRotationStep(directory, 1, nowMs);
    renewCertificates(directory, { names: [], renewsAll: true }, nowMs);
    expectTrust([before, textOf('ca.crt')], shownBy());
  });

  test('other CAs stay trusted, and denied certificates do not block the rotation', async () => {
    const other = join(root, 'other');
    initCa(other, 'company', 10, nowMs);
    const company = readFileSync(join(other, 'ca.crt'), 'utf8');
    replaceFile(join(directory, 'ca.crt'), `${textOf('ca.crt').text}${company}`, 'open');
    createFile(join(directory, 'denied'), 'kvorum://shop/user/ann\n', 'open');
    for (const step of [1, 2, 3] as const) {
      expect(findNextRotationStep(directory, nowMs)).toBe(step);
      runRotationStep(directory, step, nowMs);
    }
    expect(textOf('ca.crt').text).toContain(company);
    expect(textOf('ca.crt').text.match(/BEGIN/g)).toHaveLength(2);
    expect(findNextRotationStep(directory, nowMs)).toBe(1);
  });

  test('the old CA is never mistaken for the new one when the new key is missing', () => {
    const laterMs = nowMs + 60_000;
    const [oldKey, nextKey] = [textOf('ca.key').text, join(directory, 'ca-next.key')];
    runRotationStep(directory, 1, laterMs);
    // Only ca.crt and ca.key were kept.
    const newKey = textOf('ca-next.key').text;
    rmSync(nextKey);
    expect(() => findNextRotationStep(directory, laterMs)).toThrow(`restore it as ${nextKey}`);
    createFile(nextKey, newKey, 'secret');
    runRotationStep(directory, findNextRotationStep(directory, laterMs), laterMs);
    expect(findNextRotationStep(directory, laterMs)).toBe(3);
    // The restored backup is the old CA's key.
    replaceFile(join(directory, 'ca.key'), oldKey, 'secret');
    expect(() => findNextRotationStep(directory, laterMs)).toThrow(`restore it as ${nextKey}`);
  });

  test('the old CA may expire before the new one signs', () => {
    runRotationStep(directory, 1, nowMs);
    const laterMs = nowMs + 3_651 * 86_400_000;
    expect(findNextRotationStep(directory, laterMs)).toBe(2);
  });
});

describe('kvorum cert rotate', () => {
  const { isTTY } = process.stdin;
  afterEach(() => {
    Object.assign(process.stdin, { isTTY });
    vi.restoreAllMocks();
  });

  async function rotate(...flags: string[]): Promise<string> {
    let output = '';
    for (const stream of [process.stdout, process.stderr]) {
      vi.spyOn(stream, 'write').mockImplementation((text) => (output += String(text)) !== '');
    }
    const argv = ['cert', 'rotate', '--folder', directory, ...flags];
    await (await createProgram(argv, true)).parseAsync(argv, { from: 'user' });
    vi.restoreAllMocks();
    return output;
  }

  test('prints what to do between its steps, and asks for confirmation', async () => {
    initCa(directory, 'shop', 3_650, nowMs);
    make('node', 'n1');
    Object.assign(process.stdin, { isTTY: false });
    expect(await rotate()).toMatch(/^step 1 of 3 is done: .*\n(  CA .*\n){2}Copy .*ca\.crt to every node and client, /);
    const error: unknown = await rotate().catch((thrown: unknown) => thrown);
    expect(exitCodeForError(error)).toBe(exitCodes.usage);
    expect((error as Error).message).toMatch(/^before step 2 of 3, every node .*: add --yes to confirm$/);
    Object.assign(process.stdin, { isTTY: true });
    typed.response = 'what?';
    expect(await rotate()).toBe('nothing was changed\n');
    typed.response = 'Yes';
    expect(await rotate()).toMatch(/^step 2 of 3 is done: .*\n {2}.*node-n1\.crt: kvorum:\/\/shop\/node\/n1 at /);
    expect(JSON.parse(await rotate('--yes', '--json'))).toMatchObject({ step: 3, renewed: [] });
    expectTrust([textOf('ca.crt')], shownBy());
  });
});

describe('a file', () => {
  test('gets its final name only after its content is synced', () => {
    power.calls.length = 0;
    mkdirSync(directory);
    replaceFile(join(directory, 'a'), 'x', 'open');
    const directoryCalls = process.platform === 'win32' ? [] : ['openSync', 'fsyncSync'];
    const fileCalls = ['openSync', 'writeFileSync', 'fsyncSync', 'renameSync'];
    expect(power.calls).toEqual(['mkdirSync', ...fileCalls, ...directoryCalls]);
  });

  test('is never overwritten on creation, with or without hard links', () => {
    mkdirSync(directory);
    for (const hasLinks of [true, false]) {
      power.hasLinks = hasLinks;
      const path = join(directory, `a${String(hasLinks)}`);
      createFile(path, 'mine', 'secret');
      expect(() => createFile(path, 'yours', 'secret')).toThrow(`cannot create ${path}`);
      expect(readFileSync(path, 'utf8')).toBe('mine');
    }
    power.hasLinks = true;
    expect(readdirSync(directory)).toEqual(['afalse', 'atrue']);
  });
});
