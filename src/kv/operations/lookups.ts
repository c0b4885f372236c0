// Lists the lookups that applying commands will make, so that they can be prefetched while the store is slow.
// The list never affects results: a command reads whatever it lacks synchronously.

import type { ByteString } from '../../base/bytes.js';
import type { Command } from '../commands.js';
import type { Memtables } from '../memtables.js';
import { prefetchedValueBytesMax, type Lookup } from '../point-reader.js';
import { operationRules } from './index.js';
import { latestMetaIfLive } from './keys/condition.js';
import type { KeyAccessMode, TouchedKeyVisitor } from './rule.js';

export function commandLookups(memtables: Memtables, commands: readonly Command[]): Lookup[] {
  const list = new LookupList(memtables);
  for (const command of commands) {
    if (command.kind !== 'client') continue;
    const { operation, guard } = command;
    const rule = operationRules[operation.kind];
    if (guard !== undefined) list.visitKey('read', guard.key);
    rule.visitKeys(operation, list);
    rule.visitValueReads?.(operation, (key) => list.addValue(key));
  }
  return list.lookups;
}

export function writeLookups(memtables: Memtables, keys: readonly ByteString[]): Lookup[] {
  const list = new LookupList(memtables);
  for (const key of keys) list.visitKey('write', key);
  return list.lookups;
}

class LookupList implements TouchedKeyVisitor {
  readonly lookups: Lookup[] = [];
  private readonly memtables: Memtables;
  private valueBytes = 0;

  constructor(memtables: Memtables) {
    this.memtables = memtables;
  }

  visitKey(access: KeyAccessMode, key: ByteString): void {
    const { reader } = this.memtables;
    // Watchers read the replaced value just after the write. The prefetch brings it into the page cache.
    if (access === 'write' && reader.areVersionReadsSlow && reader.previousValueDemand.takeCredit(key))
      this.addValue(key);
    else if (reader.areLatestMetaReadsSlow) this.lookups.push(() => this.memtables.tryLatestMeta(key));
  }

  visitRange(): void {
    // A command fetches its ranges itself.
  }

  addValue(key: ByteString): void {
    let fits: boolean | undefined;
    this.lookups.push(() => {
      const head = latestMetaIfLive(this.memtables.latestMeta(key));
      if (head === undefined) return;
      fits ??= (this.valueBytes += head.valueBytes) <= prefetchedValueBytesMax;
      if (fits) this.memtables.readVersion(key, head.modRevision, head.sub);
    });
  }
}
