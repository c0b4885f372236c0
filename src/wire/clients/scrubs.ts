// The stream that asks a node to scrub its data and reports the progress. It is a stream rather than a request
// because a node that does not know a topic responds with `UNSUPPORTED`, whereas an unknown frame would close
// the connection. Its argument is empty.

import { packValue, unpackArray } from '../codec.js';
import { count, text, enumOf } from '../fields.js';
import { frame, type FrameOf } from '../frame.js';

export const scrubTopic = 'scrub';

/** The maximum length of `problem` in characters. */
const problemLengthMax = 1_000;

const scrubReport = frame(1, 'scrub', {
  /** `waiting`: for a scrub that began before the request. `intact` and `corrupt` end the stream. */
  state: enumOf({ waiting: 0, running: 1, intact: 2, corrupt: 3 }),
  verifiedBytes: count,
  /** What is corrupt, with its file; empty in every other state. */
  problem: text(problemLengthMax),
});
export type ScrubReport = Omit<FrameOf<typeof scrubReport>, 'kind'>;

export function encodeScrubReport(report: ScrubReport): Uint8Array {
  return packValue(scrubReport.encode({ kind: 'scrub', ...report }));
}

/** Throws `PROTOCOL` if the report is malformed. */
export function decodeScrubReport(bytes: Uint8Array): ScrubReport {
  const { state, verifiedBytes, problem } = scrubReport.decode(unpackArray(bytes));
  return { state, verifiedBytes, problem };
}
