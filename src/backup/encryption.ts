// Encrypts and decrypts backups as streams, in the age format. A recipient is a public key, and an identity is a
// private key. No message quotes a key, because a private one may have been given by mistake.

import { randomBytes } from 'node:crypto';
import { setImmediate as nextTick } from 'node:timers/promises';
import type { Decrypter, Encrypter } from 'age-encryption';
import { KvorumError } from '../base/errors.js';
import { clusterStanzaType, isEncrypted, readFileStart } from './age-header.js';

export const recipientsMax = 32;
export const identityPrefix = 'AGE-SECRET-KEY-';

/** Rejects with `CONFIG` unless a backup can be encrypted to these recipients. `setting` names their origin. */
export async function checkRecipients(recipients: readonly string[], setting: string): Promise<void> {
  if (recipients.length === 0 || recipients.length > recipientsMax) {
    throw new KvorumError('CONFIG', `${setting}: give 1 to ${recipientsMax} public keys, not ${recipients.length}`);
  }
  for (const [at, recipient] of recipients.entries()) {
    try {
      // Some invalid keys fail only in the key agreement.
      await (await createEncrypter([recipient])).encrypt('');
    } catch (error) {
      if (isModuleLoadError(error)) throw error;
      const problem = recipient.toUpperCase().includes(identityPrefix)
        ? 'is a private key; give its public key, which age-keygen -y prints'
        : 'is not an age public key (age1...), or has a typing error';
      throw new KvorumError('CONFIG', `${setting}: recipient ${at + 1} ${problem}`);
    }
  }
  // Each recipient gets the same file key, so the weakest one decides.
  const postQuantumCount = recipients.filter(isPostQuantum).length;
  if (postQuantumCount > 0 && postQuantumCount < recipients.length) {
    throw new KvorumError(
      'CONFIG',
      `${setting}: an ordinary key would remove the protection of the post-quantum keys (age1pq1...); give keys of one kind only`,
    );
  }
}

/** Rejects with `CONFIG` unless there are identities and all are valid. `setting` names their origin. */
export async function checkIdentities(identities: readonly string[], setting: string): Promise<void> {
  try {
    await createDecrypter(identities);
    if (identities.length > 0) return;
  } catch (error) {
    if (isModuleLoadError(error)) throw error;
  }
  throw new KvorumError(
    'CONFIG',
    `${setting} is not an age identity file: it must hold one private key (${identityPrefix}...) per line, without a passphrase, as age-keygen writes it`,
  );
}

/**
 * Yields the age file of `source`. If `source` fails, the last block is not written, so the output cannot be
 * decrypted to its end. `clusterId` is added to the header, where it can be read without a key.
 */
export async function* encryptBackup(
  source: AsyncIterable<Uint8Array>,
  recipients: readonly string[],
  clusterId?: string,
): AsyncGenerator<Uint8Array, void> {
  const encrypter = await createEncrypter(recipients, clusterId);
  const cipher = new CipherStream();
  cipher.connect(await encrypter.encrypt(cipher.input));
  for await (const chunk of source) yield* cipher.push(chunk);
  yield* cipher.end();
}

/**
 * Yields the backup in `source`, decrypted if it is encrypted; each block is authenticated before it is yielded.
 * Rejects with `CONFIG` for a missing or wrong identity, and with `CORRUPT` for a truncated or altered file.
 */
export async function* decryptBackup(
  source: AsyncIterable<Uint8Array>,
  identities: readonly string[],
  onEncrypted?: () => void,
): AsyncGenerator<Uint8Array, void> {
  const chunks = source[Symbol.asyncIterator]();
  const rest = { [Symbol.asyncIterator]: () => ({ next: () => chunks.next() }) };
  try {
    const start = await readFileStart(chunks);
    if (!isEncrypted(start)) {
      yield start;
      yield* rest;
      return;
    }
    onEncrypted?.();
    const cipher = await startDecryption(start, identities);
    let bytes = start.length;
    const altered = (): string => `is corrupt: a block in its first ${bytes} bytes was altered`;
    yield* rethrowAsCorrupt(cipher.drain(), altered);
    for await (const chunk of rest) {
      bytes += chunk.length;
      yield* rethrowAsCorrupt(cipher.push(chunk), altered);
    }
    yield* rethrowAsCorrupt(cipher.end(), () => `is truncated after ${bytes} bytes, or its last block was altered`);
  } finally {
    await chunks.return?.();
  }
}

async function startDecryption(start: Buffer, identities: readonly string[]): Promise<CipherStream> {
  if (identities.length === 0) {
    throw new KvorumError('CONFIG', 'the backup is encrypted: give the file with its private key in --identity');
  }
  const decrypter = await createDecrypter(identities);
  // The library tries this identity only after all others have failed to match.
  const wrongKey = new KvorumError(
    'CONFIG',
    'wrong key: the backup was not encrypted to any key in --identity; give the private key of one of its recipients',
  );
  decrypter.addIdentity({ unwrapFileKey: () => Promise.reject(wrongKey) });
  const cipher = new CipherStream(start);
  try {
    cipher.connect(await decrypter.decrypt(cipher.input));
  } catch (cause) {
    if (cause === wrongKey) throw wrongKey;
    throw new KvorumError('CORRUPT', 'the encrypted backup is corrupt: its header is invalid or was altered', {
      cause,
    });
  }
  return cipher;
}

async function* rethrowAsCorrupt(
  blocks: AsyncIterable<Uint8Array>,
  describe: () => string,
): AsyncGenerator<Uint8Array, void> {
  try {
    yield* blocks;
  } catch (cause) {
    throw new KvorumError('CORRUPT', `the encrypted backup ${describe()}`, { cause });
  }
}

/** The library is loaded on first use, so that nodes and commands without encryption start as fast. */
async function createEncrypter(recipients: readonly string[], clusterId?: string): Promise<Encrypter> {
  const age = await import('age-encryption');
  const encrypter = new age.Encrypter();
  for (const recipient of recipients) encrypter.addRecipient(recipient);
  if (clusterId === undefined) return encrypter;
  // A stanza can be added only as a recipient. The library takes an unknown type for post-quantum and refuses a mix
  // of kinds, so beside ordinary keys this recipient also has an X25519 stanza, of random bytes that no key opens.
  const stanzas = [new age.Stanza([clusterStanzaType, clusterId], new Uint8Array())];
  if (!recipients.some(isPostQuantum)) {
    stanzas.push(new age.Stanza(['X25519', randomBytes(32).toBase64({ omitPadding: true })], randomBytes(32)));
  }
  encrypter.addRecipient({ wrapFileKey: () => stanzas });
  return encrypter;
}

function isPostQuantum(recipient: string): boolean {
  return /^age1(tag)?pq1/.test(recipient);
}

async function createDecrypter(identities: readonly string[]): Promise<Decrypter> {
  const decrypter = new (await import('age-encryption')).Decrypter();
  for (const identity of identities) decrypter.addIdentity(identity);
  return decrypter;
}

/** Whether the library itself is missing or cannot be loaded, which says nothing about a key. */
function isModuleLoadError(error: unknown): boolean {
  return /MODULE_NOT_FOUND|ERR_REQUIRE/.test(String((error as NodeJS.ErrnoException).code));
}

/**
 * Feeds the library's web streams one chunk at a time. Piping would read the source ahead of the consumer, and
 * so run it concurrently with the consumer's cleanup, and would hide which chunk has failed.
 */
class CipherStream {
  readonly input: ReadableStream<Uint8Array>;
  private controller: ReadableStreamDefaultController<Uint8Array> | undefined;
  private output: ReadableStreamDefaultReader<Uint8Array> | undefined;
  private pendingRead: Promise<{ readonly value?: Uint8Array | undefined }> | undefined;

  constructor(first?: Uint8Array) {
    this.input = new ReadableStream({ start: (controller) => void (this.controller = controller) });
    if (first !== undefined) this.controller?.enqueue(first);
  }

  connect(output: ReadableStream<Uint8Array>): void {
    this.output = output.getReader();
  }

  push(chunk: Uint8Array): AsyncGenerator<Uint8Array, void> {
    this.controller?.enqueue(chunk);
    return this.drain();
  }

  /** Yields output until the streams are idle, which they are within a tick because they do no I/O. */
  async *drain(): AsyncGenerator<Uint8Array, void> {
    for (;;) {
      const result = await Promise.race([this.read(), nextTick()]);
      if (result?.value === undefined) return;
      this.pendingRead = undefined;
      yield result.value;
    }
  }

  async *end(): AsyncGenerator<Uint8Array, void> {
    this.controller?.close();
    for (let block = (await this.read())?.value; block !== undefined; block = (await this.read())?.value) {
      this.pendingRead = undefined;
      yield block;
    }
  }

  private read(): typeof this.pendingRead {
    return (this.pendingRead ??= this.output?.read());
  }
}
