// Rereads the TLS files that a client was given as paths. The caller has not asked for a change of identity, so only
// credentials of the same user and cluster are adopted.

import { promises as fs } from 'node:fs';
import { resolve } from 'node:path';
import { KvorumError } from '../../base/errors.js';
import {
  CredentialSource,
  readCredentials,
  readPem,
  type PemInput,
  type TlsCredentials,
  type TlsInput,
} from './tls-credentials.js';

/** Loads the credentials, as `readCredentials` does. The source reloads them if any come from a regular file. */
export async function openCredentials(given: TlsInput, earlyMs: number): Promise<CredentialSource> {
  const [ca, cert, key] = await Promise.all([given.ca, given.cert, given.key].map(readInput));
  const first = await readCredentials({ ...given, ca: ca?.text, cert: cert?.text, key: key?.text }, earlyMs);
  if ((ca?.file ?? cert?.file ?? key?.file) === undefined) return new CredentialSource(first, undefined);
  const reload = async (): Promise<TlsCredentials> => {
    const inputs = { ca: await inputToReload(ca), cert: await inputToReload(cert), key: await inputToReload(key) };
    const renewed = await readCredentials({ ...given, ...inputs });
    if (renewed.holder === first.holder) return renewed;
    throw new KvorumError(
      'CONFIG',
      `tls.cert now identifies ${renewed.holder} instead of ${first.holder}; to change the user or cluster, connect again`,
    );
  };
  const source = new CredentialSource(first, reload);
  source.markFresh();
  return source;
}

interface LoadedInput {
  /** The content at the first read. It stands in for a pipe, which can be read only once. */
  readonly text: PemInput;
  /** The absolute path, if the input is a regular file. Symbolic links stay, because a renewal may redirect them. */
  readonly file: PemInput | undefined;
}

async function readInput(given: PemInput | undefined): Promise<LoadedInput | undefined> {
  if (given === undefined) return undefined;
  const path = given.isPath ? resolve(given.text) : undefined;
  const { source, text } = await readPem(given);
  const file = path !== undefined && (await isRegularFile(path)) ? { ...given, text: path } : undefined;
  return { text: { optionName: source, text, isPath: false }, file };
}

async function inputToReload(input: LoadedInput | undefined): Promise<PemInput | undefined> {
  if (input?.file === undefined) return input?.text;
  const { optionName, text: path } = input.file;
  if (await isRegularFile(path)) return input.file;
  throw new KvorumError('CONFIG', `${optionName}: ${path} is missing, or is no longer a regular file`);
}

function isRegularFile(path: string): Promise<boolean> {
  return fs.stat(path).then(
    (stats) => stats.isFile(),
    () => false,
  );
}
