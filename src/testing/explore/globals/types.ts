// The form in which a global function and its virtual counterpart are listed.

import type { Host } from './host.js';

/** Makes the original call, or one with other arguments. */
export type CallReal = (parameters?: readonly unknown[]) => unknown;

/** Takes the place of a function while a host's code calls it. */
export type VirtualFunction = (host: Host, parameters: never, callReal: CallReal) => unknown;

export interface Replacement {
  readonly owner: object;
  readonly name: string;
  readonly call: VirtualFunction;
  /** Finds the host for a call that Node makes outside of any. */
  readonly findHost?: (parameters: readonly unknown[]) => Host | undefined;
  /** Whether `call` takes the place of the property's getter. */
  readonly isGetter?: boolean;
  /** What `util.promisify` makes of it. */
  readonly promisified?: VirtualFunction;
}
