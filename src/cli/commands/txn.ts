// `kvorum txn`: runs a transaction from a YAML or JSON file with the same fields as the client's `txn`.

import type { Command } from 'commander';
import { readFile } from 'node:fs/promises';
import type { Entry, Transaction, TransactionOutcome } from '../../client/index.js';
import { outcomeToJson } from '../../client/keys/json.js';
import { escapeBytes, escapeKey } from '../../base/escapes.js';
import { exitCodes, UsageError } from '../terminal/exit-codes.js';
import { checkPrefixEnds, literalPrefixOption } from '../terminal/literal-prefix.js';
import { addClientFlags, readStdin, withClient, type ClientFlags } from '../terminal/options.js';
import { writeJson, writeLine } from '../terminal/output.js';

export function addTransactionCommand(program: Command): void {
  addClientFlags(program.command('txn'))
    .description(
      'run a transaction: its success steps if every compare holds, otherwise its failure steps (exit code 4)',
    )
    .argument('<file>', 'YAML or JSON file with compare, success and failure; - reads it from stdin')
    .addOption(literalPrefixOption())
    .action(async (file: string, flags: ClientFlags, command: Command) => {
      const bytes = file === '-' ? await readStdin() : await readTransactionFile(file);
      // Imported here so that other commands do not pay for loading the YAML parser.
      const { parseTransaction } = await import('../transactions/transaction-file.js');
      const transaction = parseTransaction(bytes, file === '-' ? 'stdin' : file);
      checkDeletedRanges(command, transaction);
      const result = await withClient(flags, (client) => client.txn(transaction, { timeoutMs: flags.timeout }));
      // Same exit code as a failed conditional put, so that a script continues only after success.
      if (!result.succeeded) process.exitCode = exitCodes.conflict;
      if (flags.json) {
        await writeJson({ revision: result.revision, ...outcomeToJson(result) });
        return;
      }
      await writeLine(`${result.succeeded ? 'success' : 'failure'}, revision ${result.revision}`);
      for (const line of outcomeLines(result, '')) await writeLine(line);
    });
}

/** Applies the rules of `kvorum delete` to the ranges that a transaction deletes. */
function checkDeletedRanges(command: Command, { success = [], failure = [] }: Transaction): void {
  for (const step of [...success, ...failure]) {
    if ('transaction' in step) checkDeletedRanges(command, step.transaction);
    if (!('delete' in step) || typeof step.delete === 'string' || step.delete instanceof Uint8Array) continue;
    const { prefix, start } = step.delete as { prefix?: string | Uint8Array; start?: string | Uint8Array };
    if (prefix !== undefined) checkPrefixEnds(command, [prefix]);
    if (start?.length !== 0) continue;
    throw new UsageError(
      'the start of a delete is empty, perhaps because a variable is unset: give it a value, or "\\u0000" in double quotes for the first possible key',
    );
  }
}

async function readTransactionFile(path: string): Promise<Uint8Array> {
  try {
    return await readFile(path);
  } catch (error) {
    throw new UsageError(`cannot read ${path}: ${(error as Error).message}`);
  }
}

/** One line for each key that was read, and the count of each delete. */
function outcomeLines({ results }: TransactionOutcome, indent: string): string[] {
  return results.flatMap((result) => {
    const { entry, previous, entries = [], deleted, transaction } = result;
    const read = [previous, entry, ...entries].filter((one) => one !== undefined);
    const lines = read.map((one) => indent + formatEntry(one));
    if ('entry' in result && entry === undefined) lines.push(`${indent}not found`);
    if (deleted !== undefined) lines.push(`${indent}deleted ${deleted}`);
    if (transaction === undefined) return lines;
    const head = `${indent}${transaction.succeeded ? 'success' : 'failure'}`;
    return [head, ...outcomeLines(transaction, `${indent}  `)];
  });
}

/** An entry that was read with `keysOnly` has no value of its own. */
function formatEntry(entry: Entry): string {
  const key = escapeKey(entry.key);
  return Object.hasOwn(entry, 'value') ? `${key}\t${escapeBytes(entry.value)}` : key;
}
