// etcd's Snapshot call, which sends a kvorum backup. The node verifies the backup while it sends it, because etcd's
// clients cannot: the last frame is sent only if the file can be restored.

import { FrameWriter, type Frame } from '../../backup/frames.js';
import { padFinalFrameBody } from '../../backup/padding.js';
import { BackupVerifier } from '../../backup/verifier.js';
import { etcdVersion, type EtcdContext } from './context.js';
import { etcdErrors } from './errors.js';
import type { MethodResponse } from './proto/methods.js';
import type { EtcdCall, ResponseStream } from './service.js';

/** etcd's snapshots are whole sectors and a SHA-256 digest. Its clients discard a file of any other size. */
const sectorBytes = 512;
const digestBytes = 32;
/** The longest wait for the next bytes. The first ones wait for a quorum and for a flush of the store. */
const chunkTimeoutMs = 15_000;

export async function sendSnapshot(
  context: EtcdContext,
  call: EtcdCall,
  out: ResponseStream<MethodResponse<'Maintenance.Snapshot'>>,
): Promise<void> {
  // Lets the node serve other requests between the steps of the verification.
  const yieldToEventLoop = async (): Promise<void> => {
    await new Promise<void>((resolve) => context.backend.env.timers.defer(resolve));
    if (call.isCancelled) throw etcdErrors.cancelled;
  };
  const verifier = new BackupVerifier({ yieldToEventLoop });
  const writer = new FrameWriter();
  try {
    for await (const chunk of context.backend.backup(context.backendCallOptions(call, chunkTimeoutMs))) {
      for await (const frame of verifier.pushWithFrames(chunk)) {
        out.send({ header: context.buildHeader(), blob: encodeFrame(writer, frame), version: etcdVersion });
        await out.waitForDrain();
        await yieldToEventLoop();
      }
    }
    verifier.end();
  } finally {
    await verifier.close();
  }
}

function encodeFrame(writer: FrameWriter, { kind, body, compression, version, offset }: Frame): Uint8Array {
  writer.formatVersion = version;
  if (kind !== 'end') return writer.write(kind, body, compression);
  return writer.write(kind, padFinalFrameBody(body, offset, sectorBytes, digestBytes), 'deflated');
}
