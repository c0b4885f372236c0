// The form in which a global function and its virtual counterpart are listed.

import type { Host } from './host.js';

/** Takes the place of a function while a host's code calls it. `callReal` makes the original call. */
export type VirtualFunction = (host: Host, parameters: never, callReal: () => unknown) => unknown;

export interface Replacement {
  readonly owner: object;
  readonly name: string;
  readonly call: VirtualFunction;
  /** What `util.promisify` makes of it. */
  readonly promisified?: VirtualFunction;
}
