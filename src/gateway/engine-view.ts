// A user's engine as one of the user's tokens or addresses uses it, and the clients that are built on that.

import { KvorumClient, type Transaction, type TransactionResult } from '../client/index.js';
import { defaultCallTimeoutMs, type ClientEngine, type RequestSubmitter } from '../client/internal.js';
import type { TransactionRunner } from './backend.js';

export class PrincipalEngineView {
  readonly engine: ClientEngine;
  readonly submitter: RequestSubmitter;
  wasUsedSinceSweep = true;
  private cachedClient: KvorumClient | undefined;

  constructor(engine: ClientEngine, submitter: RequestSubmitter) {
    this.engine = engine;
    this.submitter = submitter;
  }

  /** The principal's shared client, or with `runTransaction` a new one whose `txn` calls that function. */
  getClient(runTransaction?: TransactionRunner): KvorumClient {
    if (runTransaction !== undefined) return new DelegatingClient(this, runTransaction);
    return (this.cachedClient ??= new KvorumClient(this.engine, defaultCallTimeoutMs, releaseNothing, this.submitter));
  }
}

class DelegatingClient extends KvorumClient {
  private readonly runTransaction: TransactionRunner;

  constructor({ engine, submitter }: PrincipalEngineView, runTransaction: TransactionRunner) {
    super(engine, defaultCallTimeoutMs, releaseNothing, submitter);
    this.runTransaction = runTransaction;
  }

  override txn(transaction: Transaction): Promise<TransactionResult> {
    return this.runTransaction(transaction);
  }
}

/** The pool owns the engine and its network. */
function releaseNothing(done: () => void): void {
  done();
}
