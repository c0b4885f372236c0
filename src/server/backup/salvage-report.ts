// Collects what a salvage (the offline backup of a corrupt data directory) could not save: a list for the
// operator, and a summary for the backup's header.

import type { SalvageSummary } from '../../backup/header.js';
import type { ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';

export type SalvageFinding =
  /** A file that is corrupt. That alone need not lose anything. */
  | { readonly kind: 'corrupt'; readonly text: string }
  /** Data that is lost and cannot be named by key. */
  | { readonly kind: 'lost'; readonly text: string }
  /** `missing`: the key's newest value is not in the backup. `uncertain`: that may be so. */
  | { readonly kind: 'missing' | 'uncertain'; readonly key: ByteString; readonly text: string };

/** The limit on findings that are listed by key. Further ones are only counted. */
const listedKeysMax = 100_000;
const summaryLinesMax = 16;

export class SalvageReport {
  readonly findings: SalvageFinding[] = [];
  private isAccessLost = false;
  private keyCount = 0;
  private readonly lossMessages: string[] = [];

  /** `undefined` if the backup is complete. */
  get summary(): SalvageSummary | undefined {
    if (this.lossMessages.length === 0) return undefined;
    const { keyCount: affectedKeys, isAccessLost } = this;
    return { lost: this.lossMessages.slice(0, summaryLinesMax), affectedKeys, isAccessLost };
  }

  addCorruptFiles(problems: readonly string[]): void {
    for (const text of problems) this.findings.push({ kind: 'corrupt', text });
  }

  addLoss(text: string): void {
    this.lossMessages.push(text);
    this.findings.push({ kind: 'lost', text });
  }

  /** Records that access control is off in the backup. Throws `CORRUPT` without the operator's consent. */
  recordAccessLoss(isAllowed: boolean): void {
    if (!isAllowed) {
      throw new KvorumError(
        'CORRUPT',
        'the state of access control cannot be salvaged, so a restored cluster would be open to every client: add --without-access-control to save the keys anyway, and set up users and roles again after the restore',
      );
    }
    this.isAccessLost = true;
    this.addLoss('access control: it is off in a cluster that is restored from this backup');
  }

  addKeyFinding(kind: 'missing' | 'uncertain', key: ByteString, text: string): void {
    if (++this.keyCount <= listedKeysMax) this.findings.push({ kind, key, text });
    else if (this.keyCount === listedKeysMax + 1) this.addLoss(`more keys than the ${listedKeysMax} that are listed`);
  }
}
