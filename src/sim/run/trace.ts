// A human-readable trace for debugging a failed run: one line per event, with its consequences indented. By
// default only the most recent lines are kept. No code parses it; observers receive the same information as
// data.

import type { Message } from '../../raft/messages.js';
import type { RaftObservation } from '../checkers/raft/node-view.js';
import type { Violation } from '../checkers/violations.js';
import type { SimulationObserver } from './trace-recorder.js';

const linesMax = 4_000;

export class Trace {
  private lines: string[] = [];
  private readonly nowUs: () => number;
  private readonly keepsAllLines: boolean;
  private readonly keepsMessages: boolean;
  private readonly observer: SimulationObserver | undefined;

  /** `detail`: `words` keeps the newest lines without messages; `full` keeps everything. */
  constructor(nowUs: () => number, detail: 'words' | 'full', observer?: SimulationObserver) {
    this.nowUs = nowUs;
    this.keepsAllLines = detail === 'full';
    this.keepsMessages = detail === 'full';
    this.observer = observer;
  }

  /** Oldest first. */
  get recentLines(): readonly string[] {
    return this.lines.slice(this.keepsAllLines ? 0 : -linesMax);
  }

  /** Records an action of the simulator on the world or a node. */
  addAction(who: string, what: string): void {
    this.observer?.done?.(this.nowUs(), who, what);
    this.appendLine(who, what);
  }

  addViolation(violation: Violation): void {
    this.observer?.violated?.(violation);
    this.appendLine(violation.where, `VIOLATES ${violation.id}: ${violation.message}`);
  }

  log(who: string, level: string, message: string, fields: unknown): void {
    if (level === 'world') this.observer?.done?.(this.nowUs(), who, message, fields);
    else this.observer?.logged?.(this.nowUs(), who, level, message, fields);
    const details = JSON.stringify(fields);
    this.appendLine(who, `${level === 'world' ? '' : `${level}: `}${message}${details === '{}' ? '' : ` ${details}`}`);
  }

  onMessageSent(message: Message): void {
    this.observer?.sent?.(this.nowUs(), message);
    if (!this.keepsMessages) return;
    const { kind, from, to, ...rest } = message;
    const shown =
      'entries' in rest ? { ...rest, entries: rest.entries.map(({ index, term }) => `${index}/${term}`) } : rest;
    this.appendLine(from, `sends ${kind} to ${to} ${JSON.stringify(shown)}`);
  }

  /** Records a change in a node's Raft state. */
  onRaftStateChanged(now: RaftObservation, before: RaftObservation | undefined): void {
    this.observer?.changed?.(this.nowUs(), now, before);
    const consequence = (text: string): void => this.appendLine(now.nodeId, `  ${text}`);
    if (now.role !== before?.role || now.currentTerm !== before.currentTerm) {
      consequence(`is ${now.role} in term ${now.currentTerm}, voted for ${now.votedFor ?? 'none'}`);
    }
    if (now.truncatedFrom !== undefined) consequence(`removes its entries from ${now.truncatedFrom} on`);
    if (!this.keepsMessages) return;
    if (now.lastIndex !== before?.lastIndex) consequence(`log ends at ${now.lastIndex}`);
    if (now.commitIndex !== before?.commitIndex) consequence(`committed through ${now.commitIndex}`);
  }

  private appendLine(who: string, what: string): void {
    const time = (this.nowUs() / 1000).toFixed(3).padStart(10);
    this.lines.push(`[${time}] ${who} > ${what}`);
    if (!this.keepsAllLines && this.lines.length > 2 * linesMax) this.lines = this.lines.slice(-linesMax);
  }
}
