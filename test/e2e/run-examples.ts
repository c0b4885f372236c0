// Runs the examples of a documentation page against a real cluster.

import ts from 'typescript';
import { expect } from 'vitest';
import { parseClusterConfig, startServer } from '../../src/embedded/index.js';
import { freePorts } from '../ports.js';
import { until } from '../waiting.js';
import { compileErrorsOf } from './compile-examples.js';
import { blocksOf, readPage, root, withEndpoints } from './doc-examples.js';
import { onCleanup, startProgram, temporaryDirectory } from './processes.js';

/** Starts three nodes in this process, and returns their addresses. */
async function startNodes(): Promise<string[]> {
  const members = (await freePorts(3)).map((port, index) => ({
    id: `n${index + 1}`,
    address: `127.0.0.1:${port}`,
  }));
  const cluster = parseClusterConfig({ members, wal: { segmentBytes: 1_048_576 } }, 'the test');
  const servers = await Promise.all(
    members.map(async ({ id }) => {
      const server = await startServer({
        nodeId: id,
        cluster,
        dataDirectory: temporaryDirectory(),
        logLevel: 'error',
      });
      onCleanup(() => server.stop());
      return server;
    }),
  );
  await until(() => servers.every((server) => server.status().leaderId !== undefined), 'a leader');
  return members.map(({ address }) => address);
}

/** Joins the `ts` blocks of a page. A block that imports `connect` or `testCluster` begins a new program. */
function programsOf(page: string): string[] {
  const programs: string[] = [];
  for (const block of blocksOf(page, 'ts')) {
    const beginsProgram = /^import .*\b(connect|testCluster)\b/m.test(block);
    programs.push(beginsProgram ? block : `${programs.pop() ?? ''}\n${block}`);
  }
  return programs;
}

/**
 * Type-checks the programs of a page, runs them in order and returns the lines that they printed. They find
 * `endpoints` in KVORUM_ENDPOINTS, and an embedded node listens on the first. Without `endpoints` they get a new
 * cluster, and the test file must call `afterEach(cleanUpAll)`.
 *
 * @example
 * expect(await runExamples('guides/leases.md')).toEqual(['first line', 'second line']);
 */
export async function runExamples(path: string, endpoints?: readonly string[]): Promise<string[]> {
  const programs = programsOf(readPage(path));
  expect(compileErrorsOf(programs)).toEqual([]);
  const addresses = endpoints ?? (await startNodes());
  const lines: string[] = [];
  for (const program of programs) lines.push(...(await runProgram(program, addresses)));
  return lines;
}

async function runProgram(program: string, addresses: readonly string[]): Promise<string[]> {
  const options = { module: ts.ModuleKind.ESNext, target: ts.ScriptTarget.ES2022 };
  const args = ['--input-type=module', '--eval', ts.transpile(withEndpoints(program, addresses), options)];
  const environment = { KVORUM_ENDPOINTS: addresses.join() };
  const { stdout, stderr, code } = await startProgram(process.execPath, args, { cwd: root, environment }).result;
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  return stdout.trim().split('\n');
}
