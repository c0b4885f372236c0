// Describes the errors of outgoing connections. If a name has several addresses and all fail, as with IPv4 and IPv6,
// Node reports an `AggregateError` that has neither a message nor a system call.

/** The error of each address that was tried. */
export function listSocketErrors(error: Error): NodeJS.ErrnoException[] {
  return error instanceof AggregateError ? (error.errors as Error[]) : [error];
}

export function describeSocketError(error: Error): string {
  return listSocketErrors(error)
    .map(({ message, code = 'connection failed' }) => (message === '' ? code : message))
    .join(', ');
}
