// Encryption of backups as streams: round trips, bounded read-ahead, and the cause of each failure.

import { randomBytes } from 'node:crypto';
import { buffer } from 'node:stream/consumers';
import { generateHybridIdentity, generateX25519Identity, identityToRecipient } from 'age-encryption';
import { expect, test } from 'vitest';
import { findClusterId } from '../../src/backup/age-header.js';
import { checkIdentities, checkRecipients, decryptBackup, encryptBackup } from '../../src/backup/encryption.js';

const blockBytes = 65_536;
const [identity, other] = [await generateX25519Identity(), await generateX25519Identity()];
const recipient = await identityToRecipient(identity);

async function* split(bytes: Buffer, size = 100_000, onRead?: (at: number) => void): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += size) {
    onRead?.(at + size);
    yield await Promise.resolve(bytes.subarray(at, at + size));
  }
}

const encrypt = (bytes: Buffer): Promise<Buffer> => buffer(encryptBackup(split(bytes), [recipient], 'cluster'));
const decrypt = (bytes: Buffer, identities = [identity], size?: number): Promise<Buffer> =>
  buffer(decryptBackup(split(bytes, size), identities));
const content = randomBytes(3 * blockBytes + 5);
const file = await encrypt(content);
const lastBlockBytes = 5 + 16;

function flipped(at: number): Buffer {
  const copy = Buffer.from(file);
  copy.writeUInt8(copy.readUInt8(at) ^ 1, at);
  return copy;
}

test.each([
  [100, 1],
  [blockBytes, 1_000],
  [3 * blockBytes + 5, 1_000_000],
])('%i bytes are decrypted from chunks of %i', async (length, size) => {
  const bytes = content.subarray(0, length);
  expect((await decrypt(await encrypt(bytes), [other, identity], size)).equals(bytes)).toBe(true);
});

test.each([
  ['ordinary', generateX25519Identity, true],
  ['post-quantum', generateHybridIdentity, false],
])('a backup for %s keys names its cluster, and each key opens it', async (_, generate, hasX25519) => {
  const identities = [await generate(), await generate()];
  const recipients = await Promise.all(identities.map((key) => identityToRecipient(key)));
  const encrypted = await buffer(encryptBackup(split(content), recipients, 'cluster'));
  expect(findClusterId(encrypted)).toBe('cluster');
  expect(encrypted.includes('\n-> X25519 ')).toBe(hasX25519);
  for (const key of identities) expect((await decrypt(encrypted, [key])).equals(content)).toBe(true);
  await expect(decrypt(encrypted, [other])).rejects.toThrow('wrong key');
});

test('a file that is not encrypted passes through', async () => {
  expect((await decrypt(content)).equals(content)).toBe(true);
});

test('neither direction reads more than a chunk and a block ahead', async () => {
  const large = Buffer.alloc(32 * blockBytes);
  const encrypted = await encrypt(large);
  let readBytes = 0;
  const onRead = (at: number): number => (readBytes = at);
  for (const output of [
    encryptBackup(split(large, 1_000, onRead), [recipient]),
    decryptBackup(split(encrypted, 1_000, onRead), [identity]),
  ]) {
    let outputBytes = 0;
    for await (const chunk of output) {
      expect(readBytes - outputBytes).toBeLessThan(blockBytes + 3_000);
      outputBytes += chunk.length;
    }
  }
});

test.each<[string, Buffer, string]>([
  ['cut in the header', file.subarray(0, 60), 'is truncated: it ends in its header'],
  ['cut inside a block', file.subarray(0, 100_000), 'is truncated after 100000 bytes'],
  ['cut between two blocks', file.subarray(0, -lastBlockBytes), 'is truncated after'],
  ['with an altered block', flipped(1_000), 'is corrupt: a block'],
  ['with an altered header', flipped(file.indexOf('cluster\n')), 'its header is invalid or was altered'],
  ['with an endless header', Buffer.from(`age-encryption.org/v1\n${'a'.repeat(400_000)}`), 'header exceeds'],
])('an encrypted backup %s is refused', async (_name, bytes, cause) => {
  await expect(decrypt(bytes)).rejects.toMatchObject({ code: 'CORRUPT', message: expect.stringContaining(cause) });
});

test('a missing or wrong key is named as the cause', async () => {
  await expect(decrypt(file, [])).rejects.toThrow('the backup is encrypted: give');
  await expect(decrypt(file, [other])).rejects.toThrow('wrong key');
});

test('the output of a source that fails cannot be decrypted', async () => {
  const failing = async function* (): AsyncGenerator<Uint8Array> {
    yield* split(content);
    throw new Error('the source failed');
  };
  const chunks: Uint8Array[] = [];
  const copy = async (): Promise<void> => {
    for await (const chunk of encryptBackup(failing(), [recipient])) chunks.push(chunk);
  };
  await expect(copy()).rejects.toThrow('the source failed');
  await expect(decrypt(Buffer.concat(chunks))).rejects.toThrow('is truncated');
});

test('invalid keys are rejected without being quoted', async () => {
  await expect(checkRecipients([recipient, identity], 'flag')).rejects.toMatchObject({
    message: 'flag: recipient 2 is a private key; give its public key, which age-keygen -y prints',
  });
  await expect(checkRecipients([recipient.slice(0, -1)], 'flag')).rejects.toThrow('has a typing error');
  await expect(checkRecipients([], 'flag')).rejects.toThrow('give 1 to 32 public keys');
  for (const keys of [[], [recipient], [identity.slice(0, -1)]]) {
    await expect(checkIdentities(keys, 'flag')).rejects.toThrow('flag is not an age identity file');
  }
});
