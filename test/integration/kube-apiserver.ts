// Starts a kube-apiserver on loopback that stores its objects in kvorum. There is no kubelet and there are no
// controllers, so objects are validated and stored, but nothing acts on them.

import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { Agent, request } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { onCleanup, startProgram, temporaryDirectory, type RunningCommand } from '../e2e/processes.js';
import { freePorts } from '../ports.js';
import { AbortWait, until } from '../waiting.js';
import { startKvorum } from './etcd/api/node.js';

export interface KubeApiserverOptions {
  /** The `host:port` of each kvorum node, without TLS. By default one node is started in this process. */
  readonly endpoints?: readonly string[];
  /** More flags, such as `--watch-cache=false`. */
  readonly flags?: readonly string[];
}

export interface KubeResponse<Body> {
  readonly status: number;
  readonly body: Body;
}

export class KubeApiserver {
  readonly url: string;
  /** The path of a kubeconfig that names only this server, with an administrator's token. */
  readonly kubeconfig: string;
  /** Points kubectl and Helm at this server, and keeps their caches out of the user's home directory. */
  readonly environment: Readonly<Record<string, string>>;
  private readonly directory = temporaryDirectory();
  private readonly certificate = join(this.directory, 'apiserver.crt');
  private readonly token = randomBytes(16).toString('hex');
  private readonly agent = new Agent({ keepAlive: true });
  private readonly command: RunningCommand;

  /** Resolves when the server is ready and has its `default` namespace. `cleanUpAll` stops it. */
  static async start(program: string, options: KubeApiserverOptions = {}): Promise<KubeApiserver> {
    const endpoints = options.endpoints ?? [await startKvorum()];
    const [port = 0] = await freePorts(1);
    const server = new KubeApiserver(program, port, endpoints, options.flags ?? []);
    await server.untilServes('/readyz');
    await server.untilServes('/api/v1/namespaces/default');
    return server;
  }

  private constructor(program: string, port: number, endpoints: readonly string[], flags: readonly string[]) {
    this.url = `https://127.0.0.1:${port}`;
    this.kubeconfig = this.writeKubeconfig();
    this.environment = { KUBECONFIG: this.kubeconfig, HOME: this.directory, NO_PROXY: '127.0.0.1' };
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    const accountKey = this.write('accounts.key', privateKey.export({ type: 'sec1', format: 'pem' }));
    const settings = [
      `--etcd-servers=${endpoints.map((address) => `http://${address}`).join(',')}`,
      '--bind-address=127.0.0.1',
      '--advertise-address=127.0.0.1',
      `--secure-port=${port}`,
      // The reconciler rejects a loopback address.
      '--endpoint-reconciler-type=none',
      `--cert-dir=${this.directory}`,
      `--token-auth-file=${this.write('tokens.csv', `${this.token},admin,admin,system:masters\n`)}`,
      '--anonymous-auth=false',
      `--service-account-issuer=${this.url}`,
      `--service-account-key-file=${accountKey}`,
      `--service-account-signing-key-file=${accountKey}`,
      '--service-cluster-ip-range=10.0.0.0/24',
      // Without controllers, no namespace gets the default service account that this plugin requires.
      '--disable-admission-plugins=ServiceAccount',
      '--profiling=false',
    ];
    this.command = startProgram(program, [...settings, ...flags], { environment: this.environment });
    onCleanup(async () => {
      this.agent.destroy();
      this.command.child.kill('SIGKILL');
      await this.command.result;
    });
  }

  /** Everything that the server has logged. */
  log(): string {
    return this.command.stderr();
  }

  /** Sends a request as the administrator, and parses the JSON response. */
  async request<Body>(method: string, path: string, body?: object): Promise<KubeResponse<Body>> {
    const response = await this.open(method, path, body);
    return { status: response.statusCode ?? 0, body: JSON.parse(await text(response)) as Body };
  }

  /** Like `request`, but returns the response as a stream, which a watch needs. */
  open(method: string, path: string, body?: object): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json';
      const headers = { authorization: `Bearer ${this.token}`, 'content-type': type };
      const options = { method, headers, agent: this.agent, ca: readFileSync(this.certificate) };
      request(this.url + path, options, resolve)
        .on('error', reject)
        .end(body && JSON.stringify(body));
    });
  }

  private async untilServes(path: string): Promise<void> {
    const logTail = (): string => this.log().slice(-4_000);
    const serves = async (): Promise<boolean> => {
      const { exitCode } = this.command.child;
      if (exitCode !== null) throw new AbortWait(`kube-apiserver exited with ${exitCode}: ${logTail()}`);
      return (await this.open('GET', path)).resume().statusCode === 200;
    };
    await until(serves, `kube-apiserver to serve ${path}`, logTail);
  }

  private writeKubeconfig(): string {
    const name = 'kvorum-test';
    const config = {
      apiVersion: 'v1',
      kind: 'Config',
      clusters: [{ name, cluster: { server: this.url, 'certificate-authority': this.certificate } }],
      users: [{ name, user: { token: this.token } }],
      contexts: [{ name, context: { cluster: name, user: name } }],
      'current-context': name,
    };
    return this.write('kubeconfig', JSON.stringify(config));
  }

  private write(name: string, content: string | Buffer): string {
    const path = join(this.directory, name);
    writeFileSync(path, content, { mode: 0o600 });
    return path;
  }
}
