// Implements the client side of `kvorum scrub`: asks one node to check its stored data for corruption, and
// reports the progress until the check ends.

import { KvorumError } from '../../base/errors.js';
import { decodeScrubReport, scrubTopic, type ScrubReport } from '../../wire/clients/scrubs.js';
import type { ClientEngine } from '../engine/engine.js';

export type { ScrubReport };

/** The symbol that names the client's scrub method, which is not part of the public API. */
export const scrubMethod = Symbol('scrub');

const streamCreditBytes = 65_536;

/**
 * Resolves with the last report, whose state is `intact` or `corrupt`. Rejects with TIMEOUT when the node
 * is silent for `timeoutMs`, and with UNAVAILABLE or CLOSED.
 */
export function scrubNode(
  engine: ClientEngine,
  nodeId: string,
  timeoutMs: number,
  onProgress: (report: ScrubReport) => void,
): Promise<ScrubReport> {
  return new Promise((resolve, reject) => {
    const end = (result: ScrubReport | Error): void => {
      idleTimeout.clear();
      stream.close();
      if (result instanceof Error) reject(result);
      else resolve(result);
    };
    const idleTimeout = engine.createTimer(() => {
      end(new KvorumError('TIMEOUT', `node ${nodeId} reported no progress for ${timeoutMs} ms`));
    });
    const data = (payload: Uint8Array): void => {
      const report = decodeScrubReport(payload);
      if (report.state === 'intact' || report.state === 'corrupt') return end(report);
      idleTimeout.set(engine.nowMs() + timeoutMs);
      stream.markConsumed(payload.length);
      onProgress(report);
    };
    const stream = engine.openStream(
      { topic: scrubTopic, argument: new Uint8Array(), creditBytes: streamCreditBytes, nodeId },
      {
        data,
        onEnd: (error) => end(error ?? new KvorumError('PROTOCOL', `node ${nodeId} ended the scrub without a result`)),
      },
    );
    idleTimeout.set(engine.nowMs() + timeoutMs);
  });
}
