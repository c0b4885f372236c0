// Handles a client session whose first write was abandoned by its caller (timeout or abort). The first write
// is what opens a session, and only its response shows whether the cluster opened it. Later writes therefore
// wait for that response. Otherwise they could fail with SESSION_EXPIRED and an unknown outcome. The
// abandoned write itself is never retried.

import type { Connection } from './connection.js';
import type { EngineContext } from './context.js';
import type { Session } from './session.js';
import { Timer } from './timer-queue.js';

/** How long to wait for the response before giving up on the session. */
const responseWaitMsMax = 4_000;
/** The same for a client that is short of sessions. It then opens at most four more in a minute (`opening-budget.ts`). */
const longResponseWaitMsMax = 15_000;

interface AwaitedWrite {
  readonly session: Session;
  readonly requestId: number;
  readonly connection: Pick<Connection, 'address' | 'awaitsAbandonedWrite'>;
}

export class AbandonedWriteTracker {
  private readonly context: EngineContext;
  private readonly onOutcome: (session: Session, isOpen: boolean) => void;
  private readonly timer: Timer;
  private awaitedWrite: AwaitedWrite | undefined;

  /** `onOutcome` is called once for each session that was passed to `await`. */
  constructor(context: EngineContext, onOutcome: (session: Session, isOpen: boolean) => void) {
    this.context = context;
    this.onOutcome = onOutcome;
    this.timer = new Timer(context.timerQueue, () => this.end(false));
  }

  trackWrite(awaited: AwaitedWrite, isShortOfSessions: boolean): void {
    this.end(false);
    this.awaitedWrite = awaited;
    awaited.connection.awaitsAbandonedWrite = true;
    this.timer.set(this.context.env.clock.nowMs() + (isShortOfSessions ? longResponseWaitMsMax : responseWaitMsMax));
  }

  /**
   * Handles a response to a request that no caller waits for. `isExecuted` is true if the state machine ran
   * the command.
   */
  onResponse(requestId: number, isExecuted: boolean): void {
    if (this.awaitedWrite?.requestId === requestId) this.end(isExecuted);
  }

  onConnectionLost(connection: Connection): void {
    if (this.awaitedWrite?.connection === connection) this.end(false);
  }

  onLeaderChanged(leader: Connection): void {
    if (this.awaitedWrite?.connection !== leader) this.end(false);
  }

  private end(isOpen: boolean): void {
    const { awaitedWrite } = this;
    if (awaitedWrite === undefined) return;
    this.awaitedWrite = undefined;
    awaitedWrite.connection.awaitsAbandonedWrite = false;
    this.timer.clear();
    this.onOutcome(awaitedWrite.session, isOpen);
  }
}
