// The open streams of a connection, and what it remembers of the others (RFC 9113 §5.1).

import { ConnectionError } from './protocol.js';
import type { Http2Stream } from './stream.js';

const rememberedResetsMax = 128;

export class StreamTable {
  readonly open = new Map<number, Http2Stream>();
  /** The highest id that the client has used. */
  highestId = 0;
  private readonly resetIds = new Set<number>();
  /** Any stream up to this id may have been reset. */
  private highestForgottenId = 0;

  /** Returns `undefined` for a closed stream. Throws a `ConnectionError` for one that was never opened. */
  findForData(id: number): Http2Stream | undefined {
    const stream = this.open.get(id);
    if (stream !== undefined || (id <= this.highestId && id % 2 === 1)) return stream;
    throw new ConnectionError('PROTOCOL_ERROR', `DATA is not allowed on the idle stream ${id}`);
  }

  /** Records that the server has closed a stream on which the client may still be sending. */
  rememberReset(id: number): void {
    this.resetIds.add(id);
    if (this.resetIds.size <= rememberedResetsMax) return;
    for (const forgotten of this.resetIds) this.highestForgottenId = Math.max(this.highestForgottenId, forgotten);
    this.resetIds.clear();
  }

  /** If so, frames on that stream are no error, and must be ignored. */
  mayHaveBeenReset(id: number): boolean {
    return id <= this.highestForgottenId || this.resetIds.has(id);
  }
}
