// Connects the endurance test to a chaos run.

import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { abortableSleep } from '../../src/chaos/clock.js';
import type { UnexpectedExit } from '../../src/chaos/control.js';
import type { ChaosPlan } from '../../src/chaos/plan.js';
import { finalReadClientId, type ChaosEvidence } from '../../src/chaos/run.js';
import type { ScenarioContext } from '../../src/chaos/scenario.js';
import type { CheckedScenario } from '../../src/cli/commands/chaos/settings.js';
import type { NodeLaunch } from '../../src/local/local-cluster.js';
import type { NodeEventKind } from '../../src/server/events.js';
import { Backups } from './backups.js';
import type { Form } from './forms.js';
import { nodeIds, Nodes, type NodesOptions } from './nodes.js';
import { renderResources } from './plots.js';
import { Requirements } from './requirements.js';
import { Rig, waitMsMax } from './rig.js';
import { Timeline } from './timeline.js';

export interface EnduranceOptions extends Omit<NodesOptions, 'dataDirectory'> {
  readonly form: Form;
  /** The package directory of the release under test. */
  readonly build: string;
  /** The output directory of the chaos run. */
  readonly out: string;
  readonly repeatCommand: string;
  readonly interrupt: () => void;
}

export class EnduranceScenario implements CheckedScenario {
  readonly requestRateScale = 0.1;
  readonly statusPollIntervalMs = 1_000;
  readonly plan: ChaosPlan;
  readonly repeatCommand: string;
  readonly nodeConfig: Readonly<Record<string, unknown>>;
  readonly shopDirectory: string;
  private readonly options: EnduranceOptions;
  private readonly requirements = new Requirements();
  private readonly nodes: Nodes;
  private readonly backups: Backups;
  private rig: Rig | undefined;
  private timeline: Timeline | undefined;

  constructor(options: EnduranceOptions) {
    const { form, seed, out } = options;
    const dataDirectory = join(out, 'data');
    this.options = options;
    this.repeatCommand = options.repeatCommand;
    this.shopDirectory = join(dataDirectory, 'shop');
    this.nodes = new Nodes({ ...options, dataDirectory });
    this.backups = new Backups(dataDirectory);
    this.nodeConfig = { ...form.settings, backup: { ...form.backup, directory: this.backups.directory } };
    this.plan = { version: 1, seed, nodes: nodeIds.length, durationMs: form.durationMs, faults: this.nodes.faults };
  }

  readonly adjustLaunch = (nodeId: string, launch: NodeLaunch): NodeLaunch => {
    // The output directory must be empty until the run has begun, and the programs start after the nodes.
    mkdirSync(this.shopDirectory, { recursive: true });
    return this.nodes.adjustLaunch(nodeId, launch);
  };

  onNodeEvent(_nodeId: string, { event, file, revision }: Readonly<Record<string, unknown>>): void {
    if (event === ('backupSaved' satisfies NodeEventKind)) this.backups.recordSaved(String(file), Number(revision));
  }

  handleExit(exit: UnexpectedExit): boolean {
    const { nodeId, exitDescription, lastLogLine } = exit;
    if (!this.nodes.isExitAllowed(exit)) {
      this.rig?.fail('chaos checks', `${nodeId} exited with ${exitDescription}: ${lastLogLine}`);
      return false;
    }
    void abortableSleep(500).then(() => this.rig?.control.start(nodeId));
    return true;
  }

  async run(context: ScenarioContext): Promise<void> {
    const { requirements, shopDirectory, options } = this;
    const rig = new Rig(context, { ...options, requirements, shopDirectory });
    this.rig = rig;
    this.timeline = new Timeline(rig, await rig.connect(), this.nodes, join(options.out, 'samples.jsonl'));
    await this.timeline.run();
    await rig.close();
  }

  async evaluate(evidence: ChaosEvidence): ReturnType<CheckedScenario['evaluate']> {
    const { requirements, timeline } = this;
    const hasEndedEarly = evidence.isInterrupted || timeline === undefined;
    if (!hasEndedEarly) {
      this.confirmClients(evidence);
      this.confirmShop(evidence);
      await this.backups.evaluate(requirements, join(this.options.build, 'bin/kvorum.js'), timeline.written);
    }
    const html = renderResources(evidence, timeline?.monitor.samples ?? []);
    return { checks: requirements.toChecks(hasEndedEarly), html };
  }

  /** The checkers would also pass if a client had stopped early. */
  private confirmClients({ operations, clientCount, loadToNs }: ChaosEvidence): void {
    const recent = operations.filter(
      ({ c, call, out }) => c !== finalReadClientId && out.st === 'ok' && call > loadToNs - waitMsMax * 1e6,
    );
    const activeCount = new Set(recent.map(({ c }) => c)).size;
    if (activeCount < clientCount)
      this.requirements.violate('chaos checks', `only ${activeCount} of ${clientCount} clients were served at the end`);
    else this.requirements.confirm('chaos checks', `ran on ${operations.length} operations`);
  }

  /** The audit is the run's check program. It would also pass if no order had completed. */
  private confirmShop({ programs = [] }: ChaosEvidence): void {
    const audit = programs.find(({ role }) => role === 'check');
    if (audit?.processes[0]?.outcome !== 'succeeded')
      return this.requirements.violate('shop', 'the audit did not pass');
    const ledger = readFileSync(join(this.shopDirectory, 'ledger.json'), 'utf8');
    const { orders } = JSON.parse(ledger) as { orders: { state: string }[] };
    // Six orders in ten are meant to complete.
    if (orders.filter(({ state }) => state === 'completed').length < orders.length / 4) {
      return this.requirements.violate('shop', `fewer than a quarter of ${orders.length} orders completed`);
    }
    this.requirements.confirm('shop', audit.lines.map(({ text }) => text.replace(/^ok +/, '')).join('; '));
  }
}
