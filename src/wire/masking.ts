// Chooses the masking keys of WebSocket frames. Random keys stop a proxy from mistaking user data for HTTP
// (RFC 6455 §5.3 and §10.3), but cost a pass over every byte on both sides. The `ws` library skips both
// passes for an all-zero key. That key is used only once it is known that no proxy can read the connection.

/**
 * The header in the WebSocket upgrade response in which the node describes the loopback connection that it
 * accepted.
 */
export const loopbackHeaderName = 'kvorum-connection';

/** The fields of `net.Socket` that identify a connection. */
export interface SocketEndpoints {
  readonly remoteAddress?: string | undefined;
  readonly remotePort?: number | undefined;
  readonly localPort?: number | undefined;
}

/**
 * Returns the value of `loopbackHeaderName` for an accepted socket, or `undefined` if the socket is not a
 * loopback connection.
 */
export function formatLoopbackPorts(accepted: SocketEndpoints): string | undefined {
  return isLoopback(accepted) ? `${accepted.remotePort} ${accepted.localPort}` : undefined;
}

/**
 * Whether the connection that the node accepted is the same loopback connection that was dialed, with no
 * proxy in between. A loopback address alone does not prove this, because sidecars and port forwards also
 * listen on loopback. Such a proxy is detected because it connects to the node from a different port.
 */
export function isDirectLoopback(dialed: SocketEndpoints | null | undefined, header: unknown): boolean {
  // Older versions of Bun do not expose the socket.
  if (dialed === undefined || dialed === null) return false;
  return isLoopback(dialed) && header === `${dialed.localPort} ${dialed.remotePort}`;
}

function isLoopback({ remoteAddress = '' }: SocketEndpoints): boolean {
  return /^(?:::ffff:)?127\.|^::1$/.test(remoteAddress);
}

const maskKeyBytes = 4;
const poolBytes = 1_024;

/** The masking keys of one connection: random until `disable` is called. */
export class FrameMasks {
  private readonly fillRandom: (bytes: Uint8Array) => void;
  private readonly pool = new Uint8Array(poolBytes);
  private usedBytes = poolBytes;
  private isDisabled = false;

  /** `fillRandom` fills its argument from a cryptographically strong source. */
  constructor(fillRandom: (bytes: Uint8Array) => void) {
    this.fillRandom = fillRandom;
  }

  /** Call only when no proxy can read the connection. */
  disable(): void {
    this.isDisabled = true;
  }

  /** The `generateMask` option of ws. */
  readonly generate = (mask: Uint8Array): void => {
    if (this.isDisabled) {
      mask[0] = mask[1] = mask[2] = mask[3] = 0;
      return;
    }
    if (this.usedBytes === poolBytes) {
      this.fillRandom(this.pool);
      this.usedBytes = 0;
    }
    for (let at = 0; at < maskKeyBytes; at++) mask[at] = this.pool[this.usedBytes++] as number;
  };
}
