// Reads an online backup from the node for an adapter, in process. It is an ordinary stream of the caller, so the
// node authorizes it, and sends no more than the reader has taken.

import { KvorumError } from '../base/errors.js';
import { errorFromResponse } from '../client/internal.js';
import { backupTopic, encodeBackupRequest } from '../wire/clients/backups.js';
import type { StreamData, StreamEnd } from '../wire/clients/responses.js';
import type { BackendCallOptions } from './backend.js';
import type { GatewayContext } from './context.js';
import type { PrincipalCallerPool } from './local-callers.js';
import { validateTimeoutMs } from './validation.js';

/** The flow-control window. It may be exceeded by one frame. */
const creditBytes = 1_048_576;

/** See `Backend.backup`. */
export async function* readBackup(
  { node, env }: GatewayContext,
  callers: PrincipalCallerPool,
  call: BackendCallOptions,
): AsyncGenerator<Uint8Array, void> {
  const timeoutMs = validateTimeoutMs(call);
  const caller = callers.getOrCreate(call.principal);
  const requestId = ++caller.lastRequestId;
  const frames: (StreamData | StreamEnd)[] = [];
  let wake = (): void => undefined;
  const waitForFrame = async (): Promise<void> => {
    const timer = env.timers.set(timeoutMs, () => wake());
    await new Promise<void>((resolve) => (wake = resolve));
    env.timers.clear(timer);
  };
  caller.streamHandlers.set(requestId, (frame) => {
    frames.push(frame);
    wake();
  });
  try {
    const argument = encodeBackupRequest({ currentOnly: false });
    node.localRequests.openStream(caller, { kind: 'openStream', requestId, topic: backupTopic, argument, creditBytes });
    for (;;) {
      if (frames.length === 0) await waitForFrame();
      const frame = frames.shift();
      if (frame === undefined) throw new KvorumError('TIMEOUT', `no backup data arrived within ${timeoutMs} ms`);
      if (frame.kind === 'streamEnd') {
        if (frame.code === 'OK') return;
        throw errorFromResponse(frame.code, frame.message, 'none');
      }
      yield frame.payload;
      if (caller.streamHandlers.has(requestId))
        node.localRequests.credit(caller, { kind: 'streamCredit', requestId, bytes: frame.payload.length });
    }
  } finally {
    if (caller.streamHandlers.delete(requestId))
      node.localRequests.closeStream(caller, { kind: 'closeStream', requestId });
  }
}
