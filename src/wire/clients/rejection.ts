// The HTTP response with which a node rejects a connection before any frame is exchanged: status 403, a
// readable reason in the body, and optionally an error code in a header.

/** The name of the header that carries the error code, which is a key of `errorCodes`. */
export const codeHeader = 'kvorum-code';
