// Numbers the calls to the services, so that a request can be traced to the call that it serves.

import type { Call, Work } from '../globals/work.js';

export class Calls {
  private count = 0;
  private readonly countByOrigin = new Map<string, number>();

  begin(callerName: string, { attempt, partner }: Work, nowMs: number): Call {
    const origin = partner ?? attempt?.call.id ?? callerName.replace(/#\d+$/, '');
    const counted = `${origin} ${partner === undefined ? attempt?.index : ''}`;
    const nth = (this.countByOrigin.get(counted) ?? 0) + 1;
    this.countByOrigin.set(counted, nth);
    return { number: ++this.count, id: `${origin}/${nth}`, beganAtMs: nowMs, isOver: false };
  }

  /** The second delivery of a webhook. */
  repeat(call: Call): Call {
    return { ...call, number: ++this.count, id: `${call.id}/again` };
  }
}
