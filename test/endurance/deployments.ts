// Deploys and rolls back the services. Each deployment restarts all of them, and changes the release of the billing
// service while one of its sagas is half done.

import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { formatElapsedTime } from '../../src/chaos/format.js';
import type { Invoices } from './loads/invoices.js';
import type { Rig } from './rig.js';

export const shopServices = ['user', 'order', 'inventory', 'payment'];

export class Deployments {
  private readonly rig: Rig;
  private readonly invoices: Invoices;
  private readonly token: string;
  private release = 1;
  private deployment = 0;
  /** Checks that the saga which a rollback interrupted has finished. */
  private checkRollback: (() => Promise<void>) | undefined;

  /** Lets the first release of the billing service start. */
  constructor(rig: Rig, invoices: Invoices, token: string) {
    this.rig = rig;
    this.invoices = invoices;
    this.token = token;
    this.writeRelease();
  }

  /** The new release must finish a saga of the old one with the old steps. */
  async deploy(): Promise<void> {
    const { rig, invoices } = this;
    const id = await invoices.startAndCharge();
    await this.restartServices(this.release + 1);
    const { code, release } = await invoices.finish(id);
    if (code !== release - 1) throw new Error(`release ${code} began ${id}, and release ${release} finished it`);
    rig.confirm('deployments', `release ${release} at ${formatElapsedTime(rig.elapsedMs)}`);
    await this.checkRollback?.();
    this.checkRollback = undefined;
  }

  /** A saga of the withdrawn release must wait for the next deployment. */
  async rollBack(): Promise<void> {
    const { rig, invoices } = this;
    const id = await invoices.startAndCharge();
    await this.restartServices(this.release - 1);
    const description = `to release ${this.release} at ${formatElapsedTime(rig.elapsedMs)}`;
    let finishedIn: number | undefined;
    void rig.guard('rollbacks', async () => (finishedIn = (await invoices.finish(id)).deployment));
    this.checkRollback = async () => {
      await rig.until(`${id}, which a rollback interrupted`, () => finishedIn !== undefined);
      if (finishedIn !== this.deployment) throw new Error(`${id} finished although its release was rolled back`);
      rig.confirm('rollbacks', `${description}, and a newer saga waited for its release`);
    };
  }

  private async restartServices(release: number): Promise<void> {
    const { rig } = this;
    const { programs } = rig;
    this.release = release;
    this.deployment++;
    const before = this.readStarts().length;
    this.writeRelease();
    await Promise.all(programs.appIds.map((id) => programs.stopApp(id, 'SIGTERM').then(() => programs.startApp(id))));
    await rig.until('the services to start', () => {
      const started = this.readStarts().slice(before);
      return [...shopServices, 'billing'].every((name) => started.includes(name));
    });
  }

  private writeRelease(): void {
    const { token, release, deployment } = this;
    const path = join(this.rig.shopDirectory, 'billing.json');
    writeFileSync(`${path}.new`, JSON.stringify({ token, release, deployment }));
    renameSync(`${path}.new`, path);
  }

  private readStarts(): string[] {
    const path = join(this.rig.shopDirectory, 'starts.log');
    return existsSync(path) ? readFileSync(path, 'utf8').split('\n').slice(0, -1) : [];
  }
}
