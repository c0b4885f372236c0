// What a run must show: every load ran, every event happened, and every check held. A requirement that nothing
// confirms fails the run.

import type { Check } from '../../src/chaos/verdict.js';

const requirementNames = [
  'shop',
  'schedules',
  'sagas',
  'etcd watcher',
  'etcd lease',
  'etcd logins',
  'paged lists',
  'counts',
  'event streams',
  'large values',
  'rolling upgrade',
  'deployments',
  'rollbacks',
  'replaced members',
  'CA rotations',
  'failed system calls',
  'kills',
  'partitions',
  'scheduled backups',
  'backups restore',
  'history retention',
  'memory limit',
  'resources level off',
  'chaos checks',
] as const;

export type Requirement = (typeof requirementNames)[number];

export class Requirements {
  private readonly evidenceByName = new Map<Requirement, string[]>();
  private readonly violationByName = new Map<Requirement, string>();

  confirm(name: Requirement, evidence: string): void {
    this.evidenceByName.set(name, [...(this.evidenceByName.get(name) ?? []), evidence]);
  }

  violate(name: Requirement, message: string): void {
    if (!this.violationByName.has(name)) this.violationByName.set(name, message);
  }

  /** A run that ended early had no chance to confirm the remaining requirements. */
  toChecks(hasEndedEarly: boolean): Check[] {
    return requirementNames.map((name): Check => {
      const check = { name, about: 'safety', proof: [] } as const;
      const [violation, evidence] = [this.violationByName.get(name), this.evidenceByName.get(name)];
      if (violation !== undefined) return { ...check, result: 'violated', words: violation };
      if (evidence !== undefined) return { ...check, result: 'holds', words: evidence.join('; ') };
      if (hasEndedEarly) return { ...check, result: 'skipped', words: 'the run ended early' };
      return { ...check, result: 'violated', words: 'it never happened' };
    });
  }
}
