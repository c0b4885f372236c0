// The interface between the sample services and the fault search that runs their scenarios.

import type { Kvorum } from '../../../src/client/index.js';
import type { Scenario } from '../../../src/testing/index.js';

/** Runs a request on one instance, and retries it on another after a crash, a hang or a connection error. */
export type Call<App> = <Result>(request: (app: App) => Result | Promise<Result>) => Promise<Result>;

export interface World {
  /** A client that no fault touches, for setup and assertions. */
  readonly kv: Kvorum;
  /** Runs two instances, each with its own client, and restarts an instance after a crash. */
  service<App>(name: string, start: (kv: Kvorum) => App | Promise<App>): Call<App>;
  /** Heals all faults and lets time pass until the services are quiet. */
  settle(): Promise<void>;
  /** Records a call to a fake partner. */
  note(text: string): void;
}

export interface Bug {
  readonly id: string;
  /** The mistake, as the public report describes it. */
  readonly description: string;
  /** The address of the public report that the bug is modelled on. */
  readonly source: string;
}

export interface Service {
  readonly name: string;
  readonly bugs: readonly Bug[];
  /** Returns the scenario with one bug turned on, or with the correct service if there is no id. */
  scenario(bugId?: string): Scenario;
}
