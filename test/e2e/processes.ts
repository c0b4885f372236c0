// Starts real node processes for end-to-end tests. Each gets its own directory and ports, and is always
// killed by pid at the end. Runs the built package in dist, so the build must come first.

import { spawn, type ChildProcess } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { waitUntilHealthy } from '../../src/cli/bench/failover.js';
import { LocalCluster } from '../../src/local/local-cluster.js';
import { nodeEnvironment } from '../../src/local/node-environment.js';
import { type ClusterStatus, connect, type ConnectOptions, type KvorumClient } from '../../src/client/index.js';
import { freePorts } from '../ports.js';
import { AbortWait, waitTimeoutMs, until } from '../waiting.js';

export const commandPath = fileURLToPath(new URL('../../bin/kvorum.js', import.meta.url));

/** Cleanup functions for everything that tests started, newest first. */
const cleanups: (() => unknown)[] = [];

/** Cleans up everything that the tests of a file started. Call it from `afterEach` or `afterAll`. */
export async function cleanUpAll(): Promise<void> {
  while (cleanups.length > 0) await cleanups.pop()?.();
}

export function onCleanup(cleanup: () => unknown): void {
  cleanups.push(cleanup);
}

/** Creates an empty directory that is removed at cleanup. */
export function temporaryDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'kvorum-test-'));
  onCleanup(() => rmSync(directory, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 }));
  return directory;
}

export interface TestCluster {
  readonly cluster: LocalCluster;
  readonly client: KvorumClient;
  /** The environment variables that point a command at this cluster. */
  readonly environment: Readonly<Record<string, string>>;
}

/** Settings for a test that needs the same leader throughout, even if the machine stalls. */
export const steadyLeader = { raft: { electionTimeoutMsMin: 20_000, electionTimeoutMsMax: 30_000 } };

/** Starts a cluster of one node, for tests in which failover and replication play no part. */
export function startSingleNode(config: Record<string, unknown> = {}): Promise<TestCluster> {
  return startCluster(config, 1);
}

/** Starts a cluster and waits until it serves. */
export async function startCluster(config: Record<string, unknown> = {}, nodes = 3): Promise<TestCluster> {
  const cluster = new LocalCluster({
    directory: temporaryDirectory(),
    ports: await freePorts(nodes),
    logLevel: 'error',
    config,
  });
  onCleanup(() => cluster.stopAll());
  cluster.startAll();
  const client = await connectTo(cluster.endpoints);
  await untilAllCaughtUp(cluster, client);
  return { cluster, client, environment: { KVORUM_ENDPOINTS: cluster.endpoints.join(',') } };
}

/** Waits until every node is running and has reached the leader's commit index. Returns that leader. */
export function untilAllCaughtUp(cluster: LocalCluster, client: KvorumClient): Promise<string> {
  return waitUntilHealthy(cluster, client, waitTimeoutMs);
}

/** Connects a client that is closed at cleanup. Its calls use the standard test timeout. */
export async function connectTo(endpoints: readonly string[], tls?: ConnectOptions['tls']): Promise<KvorumClient> {
  const client = await connect({ endpoints: [...endpoints], tls, lazy: true, timeoutMs: waitTimeoutMs });
  onCleanup(() => client.close());
  return client;
}

/** Returns the status once all nodes are reachable and report a state hash for the same index. */
export function agreedStatus(client: KvorumClient): Promise<ClusterStatus> {
  let last: ClusterStatus | undefined;
  const poll = async (): Promise<ClusterStatus | undefined> => {
    last = await client.status();
    if (!last.nodes.every((node) => node.reachable)) return undefined;
    return new Set(last.nodes.map((node) => node.stateHashIndex)).size === 1 ? last : undefined;
  };
  return until(poll, 'all nodes to report the state hash of one index', () => last);
}

/** The id of the current leader. */
export function currentLeader(client: KvorumClient): Promise<string> {
  return until(async () => {
    const { nodes } = await client.status();
    return nodes.find((node) => node.reachable && node.role === 'leader')?.id;
  }, 'a leader');
}

export interface CommandResult {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  readonly stdout: string;
  readonly stderr: string;
}

export interface RunningCommand {
  readonly child: ChildProcess;
  readonly result: Promise<CommandResult>;
  stdout(): string;
  stderr(): string;
}

export interface CommandOptions {
  readonly input?: string | Uint8Array;
  /** Stdin stays open, for the test to write to. */
  readonly keepsInput?: boolean;
  readonly environment?: Readonly<Record<string, string>>;
  readonly cwd?: string;
  /**
   * Start in a new process group, as a shell does, so that `pressCtrlC` reaches the command and its children.
   */
  readonly ownGroup?: boolean;
}

/**
 * Starts `kvorum …`, and kills it at cleanup if it is still running. Its requests use the standard test
 * timeout unless a flag overrides it.
 */
export function startCommand(parts: readonly string[], options: CommandOptions = {}): RunningCommand {
  return startProgram(process.execPath, [commandPath, ...parts], options);
}

export function startProgram(program: string, parts: readonly string[], options: CommandOptions = {}): RunningCommand {
  const env = { ...process.env, KVORUM_TIMEOUT: `${waitTimeoutMs}ms`, ...options.environment };
  // Without these variables, a node would start a second time to set them, which test/cli/executable.e2e.test.ts covers.
  const isNode = program === process.execPath && parts[0] === commandPath && parts[1] === 'start';
  const child = spawn(program, parts, {
    stdio: ['pipe', 'pipe', 'pipe'],
    env: isNode ? { ...env, ...nodeEnvironment(env) } : env,
    ...(options.cwd === undefined ? {} : { cwd: options.cwd }),
    detached: options.ownGroup === true,
  });
  let stdout = '';
  let stderr = '';
  child.stdout.setEncoding('latin1').on('data', (text: string) => (stdout += text));
  child.stderr.setEncoding('utf8').on('data', (text: string) => (stderr += text));
  child.stdin.on('error', () => undefined);
  if (options.keepsInput !== true) child.stdin.end(options.input);
  onCleanup(() => child.kill('SIGKILL'));
  const result = new Promise<CommandResult>((resolve) => {
    child.once('close', (code, signal) => resolve({ code, signal, stdout, stderr }));
  });
  return { child, result, stdout: () => stdout, stderr: () => stderr };
}

/** Waits until the command's output matches `pattern`. Fails if the command exits first. */
export async function untilPrints(command: RunningCommand, pattern: RegExp): Promise<void> {
  const output = (): string => command.stdout() + command.stderr();
  const poll = (): boolean => {
    if (pattern.test(output())) return true;
    const { exitCode, signalCode } = command.child;
    if (exitCode === null && signalCode === null) return false;
    throw new AbortWait(`ended with ${signalCode ?? exitCode} without saying ${pattern}: ${output()}`);
  };
  await until(poll, `a command to say ${pattern}`, output);
}

/** Waits until all of these processes have exited. */
export async function untilGone(pids: readonly number[]): Promise<void> {
  const left = (): number[] => pids.filter(processRuns);
  await until(() => left().length === 0, 'the end of processes', left);
}

/** Sends SIGINT to the whole process group, as a terminal does on Ctrl-C. */
export function pressCtrlC({ child }: RunningCommand): void {
  if (child.pid !== undefined) process.kill(-child.pid, 'SIGINT');
}

/** Runs `kvorum …` to completion. */
export function runCommand(parts: readonly string[], options: CommandOptions = {}): Promise<CommandResult> {
  return startCommand(parts, options).result;
}

/** UNAVAILABLE and TIMEOUT. */
const timeoutExitCodes: readonly (number | null)[] = [5, 6];

/**
 * Repeats a point-in-time command, such as `status`, until it exits with 0 and `isWhole` holds. On a busy
 * machine, a slow node can appear to be absent.
 */
export function runUntil(
  parts: readonly string[],
  options: CommandOptions = {},
  isWhole: (result: CommandResult) => boolean = () => true,
): Promise<CommandResult> {
  let last: CommandResult | undefined;
  const poll = async (): Promise<CommandResult | undefined> => {
    last = await runCommand(parts, options);
    if (last.code !== 0 && !timeoutExitCodes.includes(last.code)) throw new AbortWait(last.stderr);
    return last.code === 0 && isWhole(last) ? last : undefined;
  };
  return until(poll, `kvorum ${parts.join(' ')}`, () => last);
}

/**
 * Runs a command that is expected to fail at its short timeout. Repeats it if the timeout expired before any
 * node responded, which produces a different error on a busy machine.
 */
export function runUntilNodeResponds(parts: readonly string[], options: CommandOptions = {}): Promise<CommandResult> {
  const poll = async (): Promise<CommandResult | undefined> => {
    const result = await runCommand(parts, options);
    return result.stderr.includes('no response yet') ? undefined : result;
  };
  return until(poll, `an answer to kvorum ${parts.join(' ')}`);
}

/** Whether the process is running. A zombie is not. */
export function processRuns(pid: number): boolean {
  try {
    process.kill(pid, 0);
  } catch {
    return false;
  }
  try {
    return !/^State:\s+[ZX]/m.test(readFileSync(`/proc/${pid}/status`, 'utf8'));
  } catch {
    return process.platform !== 'linux';
  }
}
