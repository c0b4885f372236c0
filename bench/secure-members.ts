// Certificates and command lines for the benchmarks that compare kvorum and etcd with mutual TLS.

import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { etcdScript } from './systems.js';

const ids = ['n1', 'n2', 'n3'];

/** The files that `kvorum cert` has written when it ran in `directory`. */
export function certificateFiles(directory: string, name: string): { ca: string; cert: string; key: string } {
  const path = (file: string): string => join(directory, 'certs', file);
  return { ca: path('ca.crt'), cert: path(`${name}.crt`), key: path(`${name}.key`) };
}

export function toFlags(options: object, prefix = '--'): string[] {
  return Object.entries(options).map(([name, value]) => `${prefix}${name}=${value}`);
}

export function etcdProgram(name: string): string {
  return join(execFileSync(etcdScript, ['programs'], { encoding: 'utf8', stdio: 'pipe' }).trim(), name);
}

/** `ports` has the three client ports, and then the three peer ports. */
export function etcdMemberCommand(
  directory: string,
  ports: readonly number[],
  index: number,
  dataDirectory: string,
): string[] {
  const urlOf = (at: number): string => `https://127.0.0.1:${ports[at]}`;
  const { ca, cert, key } = certificateFiles(directory, `node-${ids[index]}`);
  const tls = { 'client-cert-auth': true, 'trusted-ca-file': ca, 'cert-file': cert, 'key-file': key };
  const options = {
    name: ids[index],
    'data-dir': dataDirectory,
    'listen-client-urls': urlOf(index),
    'advertise-client-urls': urlOf(index),
    'listen-peer-urls': urlOf(index + 3),
    'initial-advertise-peer-urls': urlOf(index + 3),
    'initial-cluster': ids.map((id, at) => `${id}=${urlOf(at + 3)}`),
    'log-level': 'error',
  };
  return [etcdProgram('etcd'), ...toFlags({ ...options, ...tls }), ...toFlags(tls, '--peer-')];
}
