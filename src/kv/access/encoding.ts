// The binary encoding of users, roles, tokens and access changes, shared by log entries, store records and
// backups. These bytes are persistent. Numbers are little-endian, and each value has one encoding.
//
//   name:    u8 length, bytes          bound:  u16 length, bytes
//   user:    name, u16 count, role names, one u64 per limit (0: absent)
//   hash:    u8 0, or u8 1 and the password hash
//   role:    name, u8 verb bits, u8 count, grants
//   grant:   u8 form, u8 bits (1 read, 2 write, 4 has an end), bound, and the end if it has one
//   token:   id (16), user name, SHA-256 (32), u64 createdMs, u64 expiresMs, u8 kind, note as a name
//            (kind 0: created, 1: login, 2: sliding login)
//   change:  u8 number, then its fields

import { assertNever } from '../../base/assert.js';
import type { ByteString } from '../../base/bytes.js';
import { namesByCode } from '../../base/enum-codes.js';
import { KvorumError } from '../../base/errors.js';
import {
  accessLimits,
  userLimitNames,
  type AccessChange,
  type Grant,
  type Role,
  type Token,
  type User,
  type AdminVerb,
} from './model.js';
import { checkAccessChange, checkRole, checkToken, checkUser } from './validation.js';

const changeKindCodes: Readonly<Record<AccessChange['kind'], number>> = {
  enable: 0,
  disable: 1,
  putUser: 2,
  removeUser: 3,
  setPassword: 4,
  putRole: 5,
  removeRole: 6,
  createToken: 7,
  revokeToken: 8,
  logout: 9,
  extendLogin: 10,
};
const changeKinds = namesByCode(changeKindCodes);
const grantForms: readonly Grant['form'][] = ['key', 'prefix', 'range'];
/** A verb's bit is 2 to the power of its position. */
const adminVerbs: readonly AdminVerb[] = ['backup', 'operate'];

/** Collects the fields of valid values. */
export class AccessWriter {
  private readonly parts: ByteString[] = [];

  get bytes(): ByteString {
    return this.parts.join('');
  }

  writeUint(value: number, width: 1 | 2 | 8): this {
    let text = '';
    for (let left = value; text.length < width; left = Math.floor(left / 256)) {
      text += String.fromCharCode(left % 256);
    }
    return this.writeFixed(text);
  }

  writeFixed(bytes: ByteString): this {
    this.parts.push(bytes);
    return this;
  }

  writeUser({ name, roles, limits }: Omit<User, 'passwordHash'>): this {
    this.writeLengthPrefixed(name, 1).writeUint(roles.length, 2);
    for (const role of roles) this.writeLengthPrefixed(role, 1);
    for (const limit of userLimitNames) this.writeUint(limits[limit] ?? 0, 8);
    return this;
  }

  writePasswordHash(hash: ByteString | undefined): this {
    return hash === undefined ? this.writeUint(0, 1) : this.writeUint(1, 1).writeFixed(hash);
  }

  writeRole(role: Role): this {
    const verbBits = adminVerbs.reduce((bits, verb, at) => bits + (role.verbs.includes(verb) ? 2 ** at : 0), 0);
    this.writeLengthPrefixed(role.name, 1).writeUint(verbBits, 1).writeUint(role.grants.length, 1);
    for (const { form, start, end, read, write } of role.grants) {
      const bits = (read ? 1 : 0) | (write ? 2 : 0) | (end === undefined ? 0 : 4);
      this.writeUint(grantForms.indexOf(form), 1).writeUint(bits, 1).writeLengthPrefixed(start, 2);
      if (end !== undefined) this.writeLengthPrefixed(end, 2);
    }
    return this;
  }

  writeToken({ id, user, sha256, createdMs, expiresMs, isLogin, isSliding, note }: Token): this {
    this.writeFixed(id).writeLengthPrefixed(user, 1).writeFixed(sha256).writeUint(createdMs, 8).writeUint(expiresMs, 8);
    return this.writeUint(isSliding === true ? 2 : isLogin ? 1 : 0, 1).writeLengthPrefixed(
      Buffer.from(note).toString('latin1'),
      1,
    );
  }

  writeChange(change: AccessChange): this {
    this.writeUint(changeKindCodes[change.kind], 1);
    switch (change.kind) {
      case 'enable':
      case 'disable':
        return this;
      case 'putUser':
        return this.writeUser(change);
      case 'removeUser':
      case 'removeRole':
        return this.writeLengthPrefixed(change.name, 1);
      case 'setPassword':
        return this.writeLengthPrefixed(change.name, 1).writePasswordHash(change.passwordHash);
      case 'putRole':
        return this.writeRole(change);
      case 'createToken':
        return this.writeToken(change.token);
      case 'revokeToken':
      case 'logout':
        return this.writeFixed(change.id);
      case 'extendLogin':
        return this.writeFixed(change.id).writeUint(change.expiresMs, 8);
      default:
        return assertNever(change);
    }
  }

  private writeLengthPrefixed(bytes: ByteString, lengthWidth: 1 | 2): this {
    return this.writeUint(bytes.length, lengthWidth).writeFixed(bytes);
  }
}

/** Reads and validates values. Throws `PROTOCOL` for malformed bytes and `INVALID_ARGUMENT` for invalid values. */
export class AccessReader {
  /** The offset of the next field. */
  offset: number;
  private readonly bytes: Buffer;
  private readonly end: number;

  constructor(bytes: Buffer, at: number, end: number) {
    this.bytes = bytes;
    this.offset = at;
    this.end = end;
  }

  readUint(width: 1 | 2 | 8, max: number = Number.MAX_SAFE_INTEGER): number {
    const first = this.consumeBytes(width);
    let value = 0;
    for (let at = first + width - 1; at >= first; at--) value = value * 256 + (this.bytes[at] as number);
    return value <= max ? value : throwMalformed(`the number at byte ${first} is above ${max}`);
  }

  readFixed(length: number): ByteString {
    return this.bytes.toString('latin1', this.consumeBytes(length), this.offset);
  }

  readUser(): Omit<User, 'passwordHash'> {
    const name = this.readLengthPrefixed(1);
    const roles = Array.from({ length: this.readUint(2) }, () => this.readLengthPrefixed(1));
    const limits: Record<string, number> = {};
    for (const limit of userLimitNames) {
      const value = this.readUint(8);
      if (value > 0) limits[limit] = value;
    }
    checkUser({ name, roles });
    return { name, roles, limits };
  }

  readPasswordHash(): ByteString | undefined {
    return this.readUint(1, 1) === 0 ? undefined : this.readFixed(accessLimits.passwordHashBytes);
  }

  readRole(): Role {
    const name = this.readLengthPrefixed(1);
    const verbBits = this.readUint(1, 2 ** adminVerbs.length - 1);
    const grants = Array.from({ length: this.readUint(1) }, () => this.readGrant());
    const role = { name, grants, verbs: adminVerbs.filter((_, at) => (verbBits & (2 ** at)) !== 0) };
    checkRole(role);
    return role;
  }

  readToken(): Token {
    const fields = {
      id: this.readFixed(accessLimits.tokenIdDigits),
      user: this.readLengthPrefixed(1),
      sha256: this.readFixed(accessLimits.tokenHashBytes),
      createdMs: this.readUint(8),
      expiresMs: this.readUint(8),
    };
    const kind = this.readUint(1, 2);
    const token = { ...fields, isLogin: kind > 0, note: this.readNote() };
    checkToken(token);
    return kind === 2 ? { ...token, isSliding: true } : token;
  }

  readCheckedChange(): AccessChange {
    const change = this.readChange(changeKinds[this.readUint(1, changeKinds.length - 1)] as AccessChange['kind']);
    checkAccessChange(change);
    return change;
  }

  private readChange(kind: AccessChange['kind']): AccessChange {
    switch (kind) {
      case 'enable':
      case 'disable':
        return { kind };
      case 'putUser':
        return { kind, ...this.readUser() };
      case 'removeUser':
      case 'removeRole':
        return { kind, name: this.readLengthPrefixed(1) };
      case 'setPassword':
        return { kind, name: this.readLengthPrefixed(1), passwordHash: this.readPasswordHash() };
      case 'putRole':
        return { kind, ...this.readRole() };
      case 'createToken':
        return { kind, token: this.readToken() };
      case 'revokeToken':
      case 'logout':
        return { kind, id: this.readFixed(accessLimits.tokenIdDigits) };
      case 'extendLogin':
        return { kind, id: this.readFixed(accessLimits.tokenIdDigits), expiresMs: this.readUint(8) };
      default:
        return assertNever(kind);
    }
  }

  private readGrant(): Grant {
    const form = grantForms[this.readUint(1, grantForms.length - 1)] as Grant['form'];
    const bits = this.readUint(1, 7);
    const start = this.readLengthPrefixed(2);
    const end = (bits & 4) === 0 ? undefined : this.readLengthPrefixed(2);
    return { form, start, end, read: (bits & 1) !== 0, write: (bits & 2) !== 0 };
  }

  private readNote(): string {
    const bytes = Buffer.from(this.readLengthPrefixed(1), 'latin1');
    const note = bytes.toString();
    return bytes.equals(Buffer.from(note)) ? note : throwMalformed('the note of a token is not UTF-8');
  }

  private readLengthPrefixed(lengthWidth: 1 | 2): ByteString {
    return this.readFixed(this.readUint(lengthWidth));
  }

  /** Returns the offset of the taken bytes. */
  private consumeBytes(length: number): number {
    if (this.offset + length > this.end) throwMalformed('it ends too early');
    this.offset += length;
    return this.offset - length;
  }
}

function throwMalformed(what: string): never {
  throw new KvorumError('PROTOCOL', `malformed access data: ${what}`);
}
