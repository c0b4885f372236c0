// Declares the stream that asks a node to scrub its data (verify it on disk) and reports the progress.
// The stream's argument is empty.

import { packValue, unpackArray } from '../codec.js';
import { count, text, enumField } from '../fields.js';
import { defineFrame, type FrameValue } from '../frame.js';

export const scrubTopic = 'scrub';

/** The maximum length of `problem` in characters. */
const problemLengthMax = 1_000;

const scrubReportFrame = defineFrame(1, 'scrub', {
  /** `waiting` means that an earlier scrub must finish first. `intact` and `corrupt` end the stream. */
  state: enumField({ waiting: 0, running: 1, intact: 2, corrupt: 3 }),
  verifiedBytes: count,
  /** In state `corrupt`, describes the corruption and names the file. Empty in every other state. */
  problem: text(problemLengthMax),
});
export type ScrubReport = Omit<FrameValue<typeof scrubReportFrame>, 'kind'>;

export function encodeScrubReport(report: ScrubReport): Uint8Array {
  return packValue(scrubReportFrame.encode({ kind: 'scrub', ...report }));
}

/** Throws `PROTOCOL` if the report is malformed. */
export function decodeScrubReport(bytes: Uint8Array): ScrubReport {
  const { state, verifiedBytes, problem } = scrubReportFrame.decode(unpackArray(bytes));
  return { state, verifiedBytes, problem };
}
