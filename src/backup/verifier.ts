// Verifies that a backup can be restored, without building a store and in bounded memory. It adds the rules of a
// restore (kv/backup/integrity.ts) to the decoder's checksums and totals. It also checks what a restored
// cluster needs later: history without gaps, which a snapshot for another member requires, and revision
// timestamps without duplicates, which loading the store requires.

import { assertNever, assertDefined } from '../base/assert.js';
import type { ByteString } from '../base/bytes.js';
import { toRestoredAccessRecord } from '../kv/backup/access.js';
import { checkContentMatchesHeader, checkRestorableState, incompleteBackupError } from '../kv/backup/integrity.js';
import type { SavedVersion } from '../kv/backup/types.js';
import { checkSupportedLevel, currentFormatSupport } from '../kv/format-level.js';
import type { HistoryPosition } from '../kv/records/schema.js';
import { isNextPosition, revisionMarginMin } from '../kv/revision-gaps.js';
import type { RevisionTime } from '../kv/tables/revision-times.js';
import { BackupDecoder, collectRevisionTimes, type BackupPart } from './decoder.js';
import type { Frame } from './frames.js';
import type { BackupHeader } from './header.js';
import { KeyHistoryChecker, type KeyHistoryCheckerOptions } from './key-histories.js';

export interface VerifierOptions extends KeyHistoryCheckerOptions {
  /**
   * Rejects a format level that this release cannot restore. Off by default, so that a client can save the
   * backup of a newer cluster.
   */
  readonly checksFormatLevel?: boolean;
}

/** Calls must not overlap, and the verifier must be closed. It must not be used after an error. */
export class BackupVerifier {
  private readonly options: VerifierOptions;
  private readonly decoder = new BackupDecoder();
  private readonly histories: KeyHistoryChecker;
  private header: BackupHeader | undefined;
  private position: HistoryPosition = { revision: 0, sub: 0 };
  private lastAccessKey: ByteString = '';
  private lastRevisionWithTime = -1;
  private readonly times: RevisionTime[] = [];

  constructor(options: VerifierOptions = {}) {
    this.options = options;
    this.histories = new KeyHistoryChecker(options);
  }

  get progress(): Pick<BackupDecoder, 'bytesRead' | 'lastRevisionRead' | 'totalsRead'> {
    return this.decoder;
  }

  /** The revision timestamps read so far. */
  get revisionTimes(): readonly RevisionTime[] {
    return this.times;
  }

  /**
   * Takes the next bytes of the file and yields the frames that they complete. The end frame is yielded only if
   * the whole backup is valid, so a copy of an invalid backup is visibly truncated. Rejects with `CORRUPT`,
   * `FORMAT`, or `DISK` for the temporary file.
   */
  async *pushWithFrames(bytes: Uint8Array): AsyncGenerator<Frame, void> {
    for (const { frame, part } of this.decoder.pushWithFrames(bytes)) {
      await this.verifyPart(part);
      yield frame;
    }
  }

  /** Like `pushWithFrames`, for a caller that does not need the frames. Awaits the option `yieldToEventLoop` after each. */
  async push(bytes: Uint8Array): Promise<void> {
    for (const { part } of this.decoder.pushWithFrames(bytes)) {
      await this.verifyPart(part);
      await this.options.yieldToEventLoop?.();
    }
  }

  /** Signals the end of the file, and returns the header. Throws `CORRUPT` if the backup is truncated. */
  end(): BackupHeader {
    this.decoder.end();
    return this.requiredHeader;
  }

  close(): Promise<void> {
    return this.histories.close();
  }

  private get requiredHeader(): BackupHeader {
    return assertDefined(this.header, 'the header, which is the first frame');
  }

  private async verifyPart(part: BackupPart): Promise<void> {
    switch (part.kind) {
      case 'header':
        this.header = part.header;
        if (this.options.checksFormatLevel === true) {
          checkSupportedLevel(part.header.formatLevel, currentFormatSupport, 'the backup has');
        }
        return checkRestorableState(part.header, part.header.keepsRevisions === true ? 0 : revisionMarginMin);
      case 'access':
        for (const item of part.items) this.lastAccessKey = toRestoredAccessRecord(item, this.lastAccessKey).key;
        return;
      case 'versions':
        this.checkPositions(part.versions);
        return await this.histories.add(part.versions);
      case 'revisionTimes':
        for (const { revision } of part.revisionTimes) {
          if (revision <= this.lastRevisionWithTime) {
            throw incompleteBackupError(`the timestamp of revision ${revision} is out of order`);
          }
          this.lastRevisionWithTime = revision;
        }
        return collectRevisionTimes(this.times, part.revisionTimes);
      case 'end': {
        const content = await this.histories.verifyAndHashLiveKeys(this.requiredHeader.compactedRevision);
        return checkContentMatchesHeader(this.requiredHeader, this.position.revision, content);
      }
      default:
        return assertNever(part);
    }
  }

  private checkPositions(versions: readonly SavedVersion[]): void {
    const { compactedRevision } = this.requiredHeader;
    for (const version of versions) {
      const { revision, sub } = this.position;
      if (!isNextPosition(this.position, version, compactedRevision)) {
        throw incompleteBackupError(
          `history is missing between ${revision}.${sub} and ${version.revision}.${version.sub}`,
        );
      }
      this.position = version;
    }
  }
}
