// Finds credentials in the input that an error repeats, and masks them, because errors end up in logs.

/** The first group of each pattern is the secret. */
const credentialPatterns = [
  /kvt_[0-9a-f]{16}_([0-9a-f]{16,})/gi,
  /kvorum-join\.[0-9a-f]{16}\.\w+\.([\w-]{16,})/g,
  /AGE-SECRET-KEY-([0-9A-Z-]{16,})/gi,
  /\beyJ[\w-]+\.([\w-]+\.[\w-]+)/g,
  /-----BEGIN [A-Z ]*PRIVATE KEY-----(.+?)(?=-----END|$)/gs,
  // The user and password of a URL or of host:port. A password may contain any character, so they end at the last `@`.
  /^[^@]*?:\/\/(.+@)/gs,
  /^(?![^@]*:\/\/)(.+@)[^@\s]+:\d+/gs,
  // The query of either.
  /(?::\/\/|:\d)[^?]*\?([^?=]*=.+)/gs,
];

/** Longer input is examined only up to here, which bounds the time of the patterns. */
const examinedCharactersMax = 16_384;

/** The parts of one value, such as an address or a list of them, that are or may be secret. */
export function findCredentials(value: string): string[] {
  const examined = value.slice(0, examinedCharactersMax);
  return credentialPatterns.flatMap((pattern) => [...examined.matchAll(pattern)].flatMap((match) => match[1] ?? []));
}

/** Replaces the credentials in `text` by asterisks. By default, `text` is one value, and they are found in it. */
export function maskCredentials(text: string, credentials: readonly string[] = findCredentials(text)): string {
  return credentials.reduce((masked, secret) => masked.replaceAll(secret, secret.endsWith('@') ? '***@' : '***'), text);
}
