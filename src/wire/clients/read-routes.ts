// What a leader and its clients agree on about the `readRoute` frame.

import type { ClientFrame } from './requests.js';

/** Whether a route applies to linearizable reads of this kind. Lease queries need the leader's clock to be exact. */
export function isRoutedKind(kind: string): boolean {
  return kind === 'get' || kind === 'range' || kind === 'count' || kind === 'readTransaction';
}

export function isRoutedRead(frame: ClientFrame): boolean {
  return isRoutedKind(frame.kind) && 'consistency' in frame && frame.consistency.kind === 'linearizable';
}
