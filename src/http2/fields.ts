// Validates the header fields of a request (RFC 9113 §8.2 and §8.3). A field is classified once, when it is decoded,
// so a field that the client repeats from HPACK's table costs the same whatever its size.

type FieldKind = ':method' | ':scheme' | ':path' | ':authority' | 'content-length' | 'te' | 'regular' | 'forbidden';

export interface HeaderField {
  readonly name: string;
  readonly value: string;
  /** Depends only on the name. */
  readonly kind: FieldKind;
  readonly isValid: boolean;
}

const kindsByName = new Map<string, FieldKind>([
  [':method', ':method'],
  [':scheme', ':scheme'],
  [':path', ':path'],
  [':authority', ':authority'],
  ['content-length', 'content-length'],
  ['te', 'te'],
  // These belong to an HTTP/1.1 connection (§8.2.2).
  ['connection', 'forbidden'],
  ['keep-alive', 'forbidden'],
  ['proxy-connection', 'forbidden'],
  ['transfer-encoding', 'forbidden'],
  ['upgrade', 'forbidden'],
]);

/** Visible ASCII characters, except for the colon and capital letters. */
const regularNamePattern = /^[!-9;-@[-~]+$/;
const forbiddenValuePattern = /[\0\r\n]/;

export function createField(name: string, value: string, kind: FieldKind = classifyName(name)): HeaderField {
  return { name, value, kind, isValid: isValidValue(kind, value) };
}

function classifyName(name: string): FieldKind {
  return kindsByName.get(name) ?? (regularNamePattern.test(name) ? 'regular' : 'forbidden');
}

function isValidValue(kind: FieldKind, value: string): boolean {
  switch (kind) {
    case ':authority':
      // Nothing reads this field, and some etcd clients put a whole URL or a list of endpoints there.
      return true;
    case ':method':
    case ':scheme':
    case ':path':
      return /^[!-~\x80-\xff]+$/.test(value);
    case 'content-length':
      return /^\d{1,15}$/.test(value);
    case 'te':
      return value.toLowerCase() === 'trailers';
    case 'regular':
      // §8.2.1 also forbids surrounding spaces. etcd accepts them, so `RequestHead.get` removes them instead.
      return !forbiddenValuePattern.test(value);
    case 'forbidden':
      return false;
  }
}

export class RequestHead {
  readonly method: string;
  /** Empty for CONNECT. */
  readonly path: string;
  readonly contentLength: number | undefined;
  private readonly fields: readonly HeaderField[];

  constructor(method: string, path: string, contentLength: number | undefined, fields: readonly HeaderField[]) {
    this.method = method;
    this.path = path;
    this.contentLength = contentLength;
    this.fields = fields;
  }

  /** The value of the first field of this name. */
  get(name: string): string | undefined {
    for (const field of this.fields) if (field.name === name) return field.value.trim();
    return undefined;
  }
}

/** Returns `undefined` if the request is malformed (§8.1.1). */
export function parseRequestHead(fields: readonly HeaderField[]): RequestHead | undefined {
  let method: string | undefined;
  let scheme: string | undefined;
  let path: string | undefined;
  let authority: string | undefined;
  let contentLength: number | undefined;
  let hasRegularField = false;
  for (const { kind, value, isValid } of fields) {
    if (!isValid) return undefined;
    if (kind === 'regular' || kind === 'te') {
      hasRegularField = true;
    } else if (kind === 'content-length') {
      if (contentLength !== undefined && contentLength !== Number(value)) return undefined;
      contentLength = Number(value);
      hasRegularField = true;
    } else if (hasRegularField) return undefined;
    else if (kind === ':method' && method === undefined) method = value;
    else if (kind === ':scheme' && scheme === undefined) scheme = value;
    else if (kind === ':path' && path === undefined) path = value;
    else if (kind === ':authority' && authority === undefined) authority = value;
    else return undefined;
  }
  const hasTarget =
    method === 'CONNECT'
      ? authority !== undefined && scheme === undefined && path === undefined
      : scheme !== undefined && path !== undefined && (path[0] === '/' || (path === '*' && method === 'OPTIONS'));
  return method !== undefined && hasTarget ? new RequestHead(method, path ?? '', contentLength, fields) : undefined;
}

export function areValidTrailers(fields: readonly HeaderField[]): boolean {
  return fields.every(({ name, isValid }) => isValid && name[0] !== ':');
}
