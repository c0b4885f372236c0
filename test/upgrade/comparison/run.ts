// One run of a program on one build: its nodes, the link to them, its users, and what its steps have observed.

import { createRequire } from 'node:module';
import { join } from 'node:path';
import { Prng } from '../../../src/base/prng.js';
import type * as Client from '../../../src/client/index.js';
import type { AccessGrant, ConnectOptions, KvorumClient } from '../../../src/client/index.js';
import type * as Kit from '../../../src/kit/index.js';
import { Proxy } from '../../../src/local/proxy.js';
import { onCleanup, startProgram, steadyLeader, temporaryDirectory } from '../../e2e/processes.js';
import { freePorts } from '../../ports.js';
import { waitTimeoutMs } from '../../waiting.js';
import { MixedCluster } from '../cluster.js';
import { AuditReader, markerPrefix, setupUser, type AuditRecord } from './audit-reader.js';
import { addObservation, type Observations } from './differences.js';
import { countEach, describeError, parseOutput } from './results.js';

export interface Program {
  readonly name: string;
  /** Default: one. The first node always leads. */
  readonly nodeCount?: number;
  /** Additions to the cluster file. */
  readonly settings?: object;
  run(run: Run): Promise<void>;
}

export interface CommandOptions {
  /** Default: `operator`, who is a root user. */
  readonly user?: string;
  /** Chooses what to compare of the lines of the output. */
  readonly select?: (lines: unknown[]) => unknown;
}

/** Unlike `import`, it does not pass a build through Vitest's transformations. */

export class Run {
  readonly build: string;
  readonly cluster: MixedCluster;
  /** All connections to the first node pass through it, except those of `setup`. */
  readonly link: Proxy;
  readonly kit: typeof Kit;
  /** A root client whose requests are not compared. */
  setup!: KvorumClient;
  private readonly observations: Observations = new Map();
  private readonly audit: AuditReader;
  private readonly directAddress: string;
  private readonly tokenByUser = new Map<string, string>();
  private readonly clients: KvorumClient[] = [];
  private readonly warnings: Error[] = [];
  private readonly otherRefusals: AuditRecord[] = [];
  private hasUnreadRecords = true;

  private constructor(build: string, cluster: MixedCluster, link: Proxy, port: number, auditPath: string) {
    this.build = build;
    this.cluster = cluster;
    this.link = link;
    this.directAddress = `127.0.0.1:${port}`;
    this.audit = new AuditReader(auditPath);
    this.kit = this.load('kit') as typeof Kit;
  }

  static async observe(program: Program, build: string): Promise<Observations> {
    const [port = 0, ...otherPorts] = await freePorts(program.nodeCount ?? 1);
    const link = new Proxy({ host: '127.0.0.1', port }, new Prng(0));
    onCleanup(() => link.close());
    const endpoints = [await link.listen(), ...otherPorts].map((one) => `127.0.0.1:${one}`);
    const audit = { level: 'all', file: join(temporaryDirectory(), 'audit.log') };
    const settings = { ...(otherPorts.length === 0 && steadyLeader), audit, ...program.settings };
    const run = new Run(build, new MixedCluster([port, ...otherPorts], endpoints, settings), link, port, audit.file);
    await run.start();
    await program.run(run);
    await run.skipRecords();
    addObservation(run.observations, 'refusals outside of counted steps', describeKinds(run.otherRefusals));
    return run.observations;
  }

  get address(): string {
    return this.cluster.endpoints[0] ?? '';
  }

  /** Loads an entry point of the build. */
  load(entry: 'client' | 'kit' | 'testing'): unknown {
    return createRequire(join(this.build, 'package.json'))(entry === 'client' ? 'kvorum' : `kvorum/${entry}`);
  }

  /** Without grants, the user is a root user. */
  async addUser(name: string, grants?: readonly AccessGrant[]): Promise<void> {
    const { access } = this.setup;
    if (grants !== undefined) await access.putRole({ name, grants: [...grants, { prefix: markerPrefix, read: true }] });
    await access.putUser({ name, roles: [grants === undefined ? 'root' : name] });
    this.tokenByUser.set(name, (await access.createToken(name)).token);
  }

  tokenOf(user: string): string {
    return this.tokenByUser.get(user) ?? '';
  }

  /** The client must stay open. A step waits for its background requests. */
  async connect(user = 'operator', options: ConnectOptions = {}): Promise<KvorumClient> {
    const kv = await this.connectUntracked(user, options);
    this.clients.push(kv);
    return kv;
  }

  /** For a client that the program closes, or whose requests may be refused. */
  async connectUntracked(user = 'operator', options: ConnectOptions = {}): Promise<KvorumClient> {
    const { connect } = this.load('client') as typeof Client;
    const token = this.tokenByUser.get(user);
    const kv = await connect({ endpoints: [this.address], token, timeoutMs: waitTimeoutMs, ...options });
    onCleanup(() => kv.close());
    this.hasUnreadRecords = true;
    return kv;
  }

  /** Records the result or the error of `action`, its warnings, its requests, its writes and its refusals. */
  async step(name: string, action: () => unknown): Promise<void> {
    if (this.hasUnreadRecords) await this.skipRecords();
    await this.uncountedStep(name, action);
    const records = await this.readRecords();
    for (const [kind, count] of countEach(records.map(describeRecord)))
      addObservation(this.observations, `${name}: ${kind}`, count);
  }

  /** For a step whose number of requests depends on timing. Only the kinds of its refusals are compared. */
  async uncountedStep(name: string, action: () => unknown): Promise<void> {
    this.hasUnreadRecords = true;
    const result = await Promise.resolve().then(action).catch(describeError);
    // Node emits a warning in a later tick.
    await new Promise(setImmediate);
    addObservation(this.observations, `${name}: result`, result);
    addObservation(this.observations, `${name}: warnings`, this.warnings.splice(0).length);
  }

  /** Runs `kvorum` with the words of `line` and `--json`. */
  async execute(line: string, { user = 'operator', select = (lines) => lines }: CommandOptions = {}): Promise<object> {
    const [command = '', ...job] = line.split(' -- ');
    const words = [...command.split(' '), '--json', ...job.flatMap((one) => ['--', one])];
    const environment = { KVORUM_ENDPOINTS: this.address, KVORUM_TOKEN: this.tokenOf(user) };
    const program = [join(this.build, 'bin/kvorum.js'), ...words];
    const { code, stdout, stderr } = await startProgram(process.execPath, program, { environment }).result;
    return {
      exitCode: code,
      output: select(parseOutput(stdout)),
      errorCode: /^error ([A-Z_]+):|"code":"([A-Z_]+)"/m.exec(stderr)?.slice(1).join(''),
      warnings: stderr.match(/^warning:|KvorumWarning/gm)?.length ?? 0,
    };
  }

  command(name: string, line: string, options?: CommandOptions): Promise<void> {
    return this.step(name, () => this.execute(line, options));
  }

  private async start(): Promise<void> {
    const { build, cluster } = this;
    // Both builds run in this process.
    const onWarning = (warning: Error): void => {
      if (warning.stack?.includes(join(build, 'dist')) === true) this.warnings.push(warning);
    };
    process.on('warning', onWarning);
    onCleanup(() => process.off('warning', onWarning));
    for (const id of cluster.ids) cluster.start(id, build, { KVORUM_PRIORITY: id === 'n1' ? '2' : '0' });
    const direct = { endpoints: [this.directAddress], endpointsOnly: true };
    this.setup = await this.connectUntracked(setupUser, direct);
    for (const user of [setupUser, 'operator']) await this.addUser(user);
    await this.setup.close();
    this.setup = await this.connect(setupUser, direct);
    await this.setup.access.enable();
  }

  private readRecords(): Promise<AuditRecord[]> {
    this.hasUnreadRecords = false;
    return this.audit.read(this.clients);
  }

  private async skipRecords(): Promise<void> {
    this.otherRefusals.push(...(await this.readRecords()).filter(({ outcome }) => outcome === 'denied'));
  }
}

function describeRecord({ outcome, operation, code = 'OK' }: AuditRecord): string {
  return `${outcome} ${operation}${code === 'OK' ? '' : ` ${code}`}`;
}

function describeKinds(records: readonly AuditRecord[]): string {
  return [...new Set(records.map((record) => `${describeRecord(record)} of ${record.user}`))].sort().join(', ');
}
