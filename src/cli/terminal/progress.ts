// A progress indicator on stderr. On a terminal it is redrawn in place. Elsewhere it prints one line per
// minute by default, to keep long logs readable.

import { escapeControls } from '../../base/escapes.js';
import { printMessage } from './output.js';

const redrawIntervalMs = 100;

export class Progress {
  private readonly isTerminal = process.stderr.isTTY;
  private readonly name: string;
  private readonly getDetailText: () => string;
  private readonly timer: NodeJS.Timeout;
  private isDrawn = false;

  /** Shows `name` followed by the current result of `getDetailText`, until `end` is called. */
  constructor(name: string, getDetailText: () => string, plainLogIntervalMs = 60_000) {
    this.name = name;
    this.getDetailText = getDetailText;
    if (!this.isTerminal) printMessage(name);
    this.timer = setInterval(() => this.draw(), this.isTerminal ? redrawIntervalMs : plainLogIntervalMs);
    this.timer.unref();
  }

  /** Prints a line above the progress indicator. */
  printAbove(line: string): void {
    this.clear();
    printMessage(line);
  }

  end(): void {
    clearInterval(this.timer);
    this.clear();
  }

  private draw(): void {
    const line = `${this.name} ${this.getDetailText()}`;
    if (!this.isTerminal) {
      printMessage(line);
      return;
    }
    const text = escapeControls(line).slice(0, Math.max(20, (process.stderr.columns || 80) - 1));
    process.stderr.write(`\r\u001b[2K${text}`);
    this.isDrawn = true;
  }

  private clear(): void {
    if (this.isDrawn) process.stderr.write('\r\u001b[2K');
    this.isDrawn = false;
  }
}

/** `done` of `total` as a bar of `width` characters. */
export function progressBar(done: number, total: number, width = 24): string {
  const share = total <= 0 ? 1 : Math.min(1, Math.max(0, done / total));
  const full = Math.round(share * width);
  return `[${'#'.repeat(full)}${'.'.repeat(width - full)}] ${Math.floor(share * 100)} %`;
}
