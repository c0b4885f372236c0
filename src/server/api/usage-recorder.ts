// What connections and streams report to the accounting of usage, which `server/usage/meter.ts` implements.

import type { ClientFrame } from '../../wire/clients/requests.js';
import type { Principal, ResponseFrame } from './caller.js';

/** Receives each response to one request. */
export type ResponseObserver = (response: ResponseFrame) => void;

export interface UsageRecorder {
  /** Counts a request or a new stream. The result, if there is one, must be given the response of a request. */
  onRequest(principal: Principal, address: string, frame: ClientFrame): ResponseObserver | undefined;
  /** Counts the failure of a stream, a connection or a call that never became a request, if it is a refusal. */
  onFailure(principal: Principal, address: string, code: string): void;
  onStreamed(principal: Principal, address: string, bytes: number): void;
}
