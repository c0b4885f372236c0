// Keeps a connection alive while a slow link carries a large message. Pings and their responses wait behind that
// message, so both sides need other signs of life: the client counts the bytes that arrive, and sends the node
// unsolicited pongs (RFC 6455 §5.5.3), as `transport/link.ts` does in the other direction.

import type { WebSocket } from 'ws';

const pongIntervalMs = 1_000;
/** A backlogged link delivers full TCP segments, which are larger than this. */
const backlogChunkBytesMin = 512;

/**
 * Calls `onProgress` for input that completes no message. The WebSocket must be open, so that it reads each chunk before
 * this function does.
 */
export function observeTransfers(
  webSocket: WebSocket,
  socket: NodeJS.EventEmitter & { readonly bytesWritten: number },
  readNowMs: () => number,
  onProgress: () => void,
): void {
  let isProgress = true;
  let checkedAtMs = readNowMs();
  let checkedBytesWritten = socket.bytesWritten;
  // A node pings when it receives nothing, so its ping does not show that the connection works.
  for (const event of ['message', 'ping']) webSocket.on(event, () => (isProgress = false));
  socket.on('data', ({ length }: Buffer) => {
    if (webSocket.readyState !== webSocket.OPEN) return;
    if (isProgress) onProgress();
    isProgress = true;
    if (length < backlogChunkBytesMin || readNowMs() - checkedAtMs < pongIntervalMs) return;
    if (socket.bytesWritten === checkedBytesWritten) webSocket.pong();
    checkedAtMs = readNowMs();
    checkedBytesWritten = socket.bytesWritten;
  });
}
