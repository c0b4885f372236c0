// A user's engine as one of the user's tokens or addresses uses it, and the clients that are built on that.

import type { RemoteOrigin } from '../base/env.js';
import { KvorumClient, type Transaction, type TransactionResult } from '../client/index.js';
import { defaultCallTimeoutMs, type ClientEngine, type RequestSubmitter } from '../client/internal.js';
import type { TransactionRunner } from './backend.js';

export class PrincipalEngineView {
  private readonly engine: ClientEngine;
  private readonly submitter: RequestSubmitter;
  wasUsedSinceSweep = true;
  private sharedClient: KvorumClient | undefined;
  private readonly clientsByConnection = new WeakMap<RemoteOrigin, KvorumClient>();

  constructor(engine: ClientEngine, submitter: RequestSubmitter) {
    this.engine = engine;
    this.submitter = submitter;
  }

  submitterFor(connection: RemoteOrigin | undefined): RequestSubmitter {
    return {
      submitCancellable: (request, timeoutMs, done) =>
        this.submitter.submitCancellable(request, timeoutMs, done, connection),
    };
  }

  /** The connection's client, or with `runTransaction` a new one whose `txn` calls that function. */
  getClient(connection: RemoteOrigin | undefined, runTransaction?: TransactionRunner): KvorumClient {
    const { engine } = this;
    if (runTransaction !== undefined)
      return new DelegatingClient(engine, this.submitterFor(connection), runTransaction);
    const shared = (this.sharedClient ??= new KvorumClient(
      engine,
      defaultCallTimeoutMs,
      releaseNothing,
      this.submitter,
    ));
    if (connection === undefined) return shared;
    let client = this.clientsByConnection.get(connection);
    if (client === undefined) {
      client = new KvorumClient(engine, defaultCallTimeoutMs, releaseNothing, this.submitterFor(connection), shared);
      this.clientsByConnection.set(connection, client);
    }
    return client;
  }
}

class DelegatingClient extends KvorumClient {
  private readonly runTransaction: TransactionRunner;

  constructor(engine: ClientEngine, submitter: RequestSubmitter, runTransaction: TransactionRunner) {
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
