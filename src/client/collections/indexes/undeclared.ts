// Warns a writer of a built index that it does not declare, as after a rollback. Its writes leave that index incomplete,
// and queries cannot notice. The check only reads, and no write waits for it or fails because of it.

import { fromByteString, prefixEnd, toByteString } from '../../../base/bytes.js';
import { KvorumError } from '../../../base/errors.js';
import { hasReadRights } from '../../access/read-rights.js';
import type { Kvorum } from '../../api.js';
import * as check from '../../arguments.js';
import { platform } from '../../links/platform.js';
import { IndexLayout, indexNameOfStateKey } from './layout.js';

export interface Declaration {
  readonly recordPrefix: string;
  readonly indexPrefix: string;
  readonly names: readonly string[];
}

interface CheckState {
  nextCheckMs: number;
  readonly warnedNames: Set<string>;
}

/** An index can be built while a writer is running, so later writes repeat the check. */
const checkIntervalMs = 60_000;
const declarationsMax = 10_000;
const pageKeysMax = 8;
/** A page usually ends one index. The limit matters only if the prefix holds many unrelated keys. */
const pagesMax = 100;

/** The state belongs to the client, because a program may declare its collection anew for each request. */
const statesByClient = new WeakMap<Kvorum, Map<string, CheckState>>();

/** Returns the function to call at each write. */
export function createUndeclaredIndexCheck(client: Kvorum, declaration: Declaration): () => void {
  const id = JSON.stringify(declaration);
  return () => {
    const state = stateOf(client, id);
    const nowMs = client.clock.nowMs();
    if (nowMs < state.nextCheckMs) return;
    state.nextCheckMs = nowMs + checkIntervalMs;
    // The timer lets the write send its own request first.
    client.clock.setTimer(0, () => {
      warnOfUndeclared(client, declaration, state).catch((error: unknown) => {
        // Each further denial would add a line to the node's log. Other errors pass, so a later write tries again.
        if (KvorumError.is(error, 'DENIED')) state.nextCheckMs = Infinity;
      });
    });
  };
}

function stateOf(client: Kvorum, id: string): CheckState {
  const states = statesByClient.get(client) ?? new Map<string, CheckState>();
  const known = states.get(id);
  if (known !== undefined) return known;
  const [oldest] = states.size >= declarationsMax ? states.keys() : [];
  if (oldest !== undefined) states.delete(oldest);
  const state = { nextCheckMs: -Infinity, warnedNames: new Set<string>() };
  statesByClient.set(client, states.set(id, state));
  return state;
}

async function warnOfUndeclared(client: Kvorum, declaration: Declaration, { warnedNames }: CheckState): Promise<void> {
  const { recordPrefix, indexPrefix, names } = declaration;
  // A writer may have rights only to the indexes that it declares.
  if (!(await hasReadRights(client.access, [{ prefix: indexPrefix }]))) return;
  for await (const name of listIndexNames(client, indexPrefix)) {
    if (names.includes(name) || warnedNames.has(name)) continue;
    const index = new IndexLayout(recordPrefix, indexPrefix, name);
    const text = (await client.get(index.stateKey))?.text();
    const isBuilt = text === index.encodeState('ready') || text === index.encodeState('unique');
    if (!isBuilt || warnedNames.has(name)) continue;
    warnedNames.add(name);
    platform.warn(
      `${indexPrefix} has the built index ${name}, which this writer of ${recordPrefix} does not declare, so its queries can miss records; declare it in every writer and call reindex(), or remove it with dropIndex('${name}')`,
    );
  }
}

/** State keys lie between the entries, so each page continues after the entries of the index in which the last one ended. */
async function* listIndexNames(client: Kvorum, indexPrefix: string): AsyncGenerator<string> {
  const prefix = check.checkKey(indexPrefix);
  let after: Uint8Array | undefined;
  let start = prefix;
  for (let pages = 0; pages < pagesMax; pages++) {
    const bounds = { start: fromByteString(start), end: fromByteString(prefixEnd(prefix) ?? '\xff'), after };
    const page = await client.range({ ...bounds, limit: pageKeysMax, keysOnly: true }).all();
    for (const { keyText } of page) {
      const name = indexNameOfStateKey(indexPrefix, keyText);
      if (name !== undefined) yield name;
    }
    const last = page[pageKeysMax - 1]?.key;
    if (last === undefined) return;
    const lastKey = toByteString(last);
    const slashAt = lastKey.indexOf('/', prefix.length);
    after = slashAt < 0 ? last : undefined;
    if (slashAt >= 0) start = prefixEnd(lastKey.slice(0, slashAt + 1)) ?? lastKey;
  }
}
