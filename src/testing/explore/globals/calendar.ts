// The time that the user's code sees, which a skip moves ahead of the simulator's. The clients' engines keep the
// simulator's time, because after a jump they would assume that the machine was suspended, and give up their leases.

/** A moment at which something is due. */
export interface Appointment {
  readonly dueMs: number;
  /** How long before `dueMs` it was made. */
  readonly delayMs: number;
  /** Equal for the appointments that repeat each other. A skip does not stop for one that has no source. */
  readonly source: string | undefined;
  /** The host that has set the timer, if it is one. */
  readonly host?: { readonly isDead: boolean };
  /** Sets its timer again after a jump. */
  reschedule?(): void;
}

/** Sets a timer in the simulator's time, and returns a function that cancels it. */
type SetTimer = (delayMs: number, onDue: () => void) => () => void;

export class Calendar {
  /** The total of all jumps. */
  skippedMs = 0;
  private readonly appointments = new Set<Appointment>();
  private readonly simulatedMs: () => number;

  constructor(simulatedMs: () => number) {
    this.simulatedMs = simulatedMs;
  }

  /** Milliseconds since the scenario began. */
  get nowMs(): number {
    return this.simulatedMs() + this.skippedMs;
  }

  /** Notes something that the cluster or the kit will do by itself. */
  note(source: string, delayMs: number): void {
    if (delayMs > 0) this.appointments.add({ dueMs: this.nowMs + delayMs, delayMs, source });
  }

  /** Sets a timer that a jump brings closer. Returns a function that cancels it. */
  setTimer(details: Omit<Appointment, 'dueMs' | 'reschedule'>, set: SetTimer, callback: () => void): () => void {
    const onDue = (): void => {
      this.appointments.delete(appointment);
      callback();
    };
    let cancel = set(details.delayMs, onDue);
    const appointment: Appointment = {
      ...details,
      dueMs: this.nowMs + details.delayMs,
      reschedule: () => {
        cancel();
        cancel = set(Math.max(0, appointment.dueMs - this.nowMs), onDue);
      },
    };
    this.appointments.add(appointment);
    return () => {
      this.appointments.delete(appointment);
      cancel();
    };
  }

  /** The earliest comes first. */
  listAppointments(): Appointment[] {
    for (const appointment of this.appointments) {
      const hasPassed = appointment.reschedule === undefined && appointment.dueMs <= this.nowMs;
      if (hasPassed || appointment.host?.isDead === true) this.appointments.delete(appointment);
    }
    return [...this.appointments].sort((a, b) => a.dueMs - b.dueMs);
  }

  jump(byMs: number): void {
    this.skippedMs += byMs;
    for (const appointment of this.listAppointments()) appointment.reschedule?.();
  }
}

/** Timers of a similar length count as one loop, whatever their jitter and their instance. */
export function timerSource(delayMs: number): string {
  return `timer ${Math.round(Math.log2(delayMs))}`;
}
