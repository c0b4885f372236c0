// Handles a client session whose first write was abandoned by its caller (timeout or abort). The first write
// is what opens a session, and only its response shows whether the cluster opened it. Later writes therefore
// wait for that response. Otherwise they could fail with SESSION_EXPIRED and an unknown outcome. The
// abandoned write itself is never retried.

import type { Connection } from './connection.js';
import type { EngineContext } from './context.js';
import type { Session } from './session.js';
import { Alarm } from './timer-queue.js';

/**
 * How long to wait for the response before giving up on the session. A node accepts 16 new sessions a minute
 * on one connection, and one session every 4 s stays below that limit.
 */
const waitMsMax = 4_000;

interface AwaitedWrite {
  readonly session: Session;
  readonly requestId: number;
  readonly connection: Pick<Connection, 'address'>;
}

export class AbandonedFirstWrite {
  private readonly context: EngineContext;
  private readonly decide: (session: Session, isOpen: boolean) => void;
  private readonly alarm: Alarm;
  private awaited: AwaitedWrite | undefined;

  /** `decide` is called once for each session that was passed to `await`. */
  constructor(context: EngineContext, decide: (session: Session, isOpen: boolean) => void) {
    this.context = context;
    this.decide = decide;
    this.alarm = new Alarm(context.alarms, () => this.end(false));
  }

  await(awaited: AwaitedWrite): void {
    this.end(false);
    this.awaited = awaited;
    this.alarm.set(this.context.env.clock.nowMs() + waitMsMax);
  }

  /**
   * Handles a response to a request that no caller waits for. `isExecuted` is true if the state machine ran
   * the command.
   */
  responded(requestId: number, isExecuted: boolean): void {
    if (this.awaited?.requestId === requestId) this.end(isExecuted);
  }

  lost(connection: Connection): void {
    if (this.awaited?.connection === connection) this.end(false);
  }

  leaderChanged(leader: Connection): void {
    if (this.awaited?.connection !== leader) this.end(false);
  }

  private end(isOpen: boolean): void {
    const { awaited } = this;
    if (awaited === undefined) return;
    this.awaited = undefined;
    this.alarm.clear();
    this.decide(awaited.session, isOpen);
  }
}
