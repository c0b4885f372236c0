// The data that `data.ts` embeds in the report and `timeline.js` draws. It imports nothing, because it is also
// type-checked for the browser.

export interface TimelineData {
  /** Milliseconds from the start of the load to the end of the run. */
  readonly endMs: number;
  readonly loadEndMs: number;
  readonly clients: readonly string[];
  /** The keys, without their common prefix. */
  readonly keys: readonly string[];
  readonly nodes: readonly string[];
  /** Short node names for the axis. */
  readonly nodeLabels: readonly string[];
  /**
   * Base64 of unsigned LEB128 numbers. Each client has its operation count, then four numbers per operation:
   * microseconds since the previous call, duration in microseconds, flags (kind + 8 * status, plus 64 if it is
   * part of a proof), and the index of its key.
   */
  readonly operations: string;
  /** The sampling of successful operations: one in `oneIn` is included. */
  readonly oneIn: number;
  /** The sampling of operations that failed or have an unknown outcome. */
  readonly othersOneIn: number;
  readonly faults: readonly TimelineFault[];
  readonly programs: readonly TimelineProgram[];
  /** `node` is an index into `nodes`. `from` and `to` are in milliseconds. */
  readonly phases: readonly (readonly [node: number, condition: string, term: number, from: number, to: number])[];
}

/** One of the user's programs. Times are in milliseconds. */
export interface TimelineProgram {
  readonly id: string;
  readonly processes: readonly {
    readonly from: number;
    readonly to: number;
    readonly outcome: 'succeeded' | 'failed' | 'stopped';
    readonly description: string;
  }[];
  readonly lines: readonly (readonly [at: number, text: string])[];
}

export interface TimelineFault {
  readonly id: number;
  readonly kind: string;
  readonly group: string;
  readonly label: string;
  readonly from: number;
  readonly to: number;
}
