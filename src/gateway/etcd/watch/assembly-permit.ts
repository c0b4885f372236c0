// An etcd watch response holds whole revisions, so a watch must collect a large revision in memory before it
// can send it. To bound that memory, only the watch that holds the node's one permit may do so. Other watches
// that need the permit get no more events until it is released.

import type { WatchOutlet } from '../../backend.js';

export interface Assembler {
  readonly outlet: WatchOutlet;
  /** Called when the permit has become free. */
  returnCredit(): void;
}

export class AssemblyPermit {
  private holder: Assembler | undefined;
  private readonly waiting = new Set<Assembler>();

  isHeldBy(assembler: Assembler): boolean {
    return this.holder === assembler;
  }

  isHeldAt(outlet: WatchOutlet): boolean {
    return this.holder?.outlet === outlet;
  }

  /** Takes the permit, or else joins the wait queue and returns false. */
  acquire(assembler: Assembler): boolean {
    this.holder ??= assembler;
    if (this.holder !== assembler) this.waiting.add(assembler);
    return this.holder === assembler;
  }

  /** Gives up the permit or the position in the queue. */
  release(assembler: Assembler): void {
    this.waiting.delete(assembler);
    if (this.holder !== assembler) return;
    this.holder = undefined;
    for (const next of this.waiting) {
      this.waiting.delete(next);
      next.returnCredit();
      if (this.isHeldBy(next)) return;
    }
  }
}
