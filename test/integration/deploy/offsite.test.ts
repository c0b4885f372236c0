// The off-site job without a bucket: its settings, its CronJob and its alert rules. `offsite-upload.test.ts` runs it.

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { stringify } from 'yaml';
import { root } from '../../e2e/doc-examples.js';
import { cleanUpAll, startProgram, temporaryDirectory } from '../../e2e/processes.js';
import { describeWithProgram } from '../programs.js';
import { offsitePodOf, offsiteValues as offsite, render, template } from './chart.js';

afterAll(cleanUpAll);

test.each([
  ['/mnt/copies', '48', 'KVORUM_OFFSITE_REMOTE must be'],
  ['bucket/shop:a', '48', 'KVORUM_OFFSITE_REMOTE must be'],
  [':local,pass=hidden:copies', '48', 'KVORUM_OFFSITE_REMOTE must be'],
  ['offsite:bucket', '0', 'from 1 to 10000, not "0"'],
  ['offsite:bucket', '', 'from 1 to 10000, not ""'],
])('the script refuses the remote %j with %j copies', async (remote, keep, message) => {
  const environment = { KVORUM_OFFSITE_REMOTE: remote, KVORUM_OFFSITE_KEEP: keep };
  // If the settings were accepted, the unknown option would end the job before it connects to anything.
  const args = [join(root, 'deploy/offsite/upload-backup.mjs'), '--unknown'];
  const { code, stderr } = await startProgram(process.execPath, args, { environment }).result;
  expect([code, stderr]).toEqual([2, expect.stringContaining(message)]);
  expect(stderr).not.toContain('hidden');
});

describeWithProgram('helm', 'the CronJob', (helm) => {
  test('runs the script of the image, and no Service selects its pods', async () => {
    const manifests = await render(helm, { offsite });
    const [, script = ''] = offsitePodOf(manifests).containers[0].command;
    expect(script).toBe('/opt/kvorum/deploy/offsite/upload-backup.mjs');
    expect(readFileSync(join(root, 'deploy/Dockerfile'), 'utf8')).toMatch(
      /WORKDIR \/opt\/kvorum\n.*COPY deploy\/offsite deploy\/offsite\n.*COPY --from=application \/opt\/kvorum \/opt\/kvorum\n/s,
    );
    expect(readFileSync(join(root, 'deploy/Dockerfile.dockerignore'), 'utf8')).toContain('\n!deploy/offsite\n');
    expect(manifests.find(({ kind }) => kind === 'CronJob')?.spec).toMatchObject({
      concurrencyPolicy: 'Forbid',
      jobTemplate: { spec: { template: { metadata: { labels: { 'app.kubernetes.io/name': 'kvorum-offsite' } } } } },
    });
  });

  test.each<[object, string]>([
    [{ recipients: [] }, 'always encrypted'],
    [{ recipients: ['AGE-SECRET-KEY-1'] }, '/offsite/recipients/0'],
    [{ remote: 'bucket/shop' }, '/offsite/remote'],
    [{ rcloneSecret: '' }, 'needs offsite.rcloneSecret'],
    [{ keep: 0 }, '/offsite/keep'],
  ])('is not rendered with %j', async (changes, message) => {
    const { code, stderr } = await template(helm, { offsite: { ...offsite, ...changes } });
    expect([code, stderr]).toEqual([1, expect.stringContaining(message)]);
  });
});

describeWithProgram('promtool', 'the alert rules of the job', (promtool) => {
  test('fire for a job that is late, has never succeeded or has failed, and for no other', async () => {
    const series = (name: string, values: string) => ({ series: name, values });
    const firing = (alert: string, time: string, ...labels: string[]) => ({
      expr: `count by (cronjob, instance) (ALERTS{alertname="${alert}", alertstate="firing"})`,
      eval_time: time,
      exp_samples: labels.map((each) => ({ labels: each, value: 1 })),
    });
    const failed = 'node_systemd_unit_state{name="kvorum-offsite.service", state="failed"';
    const ruleTest = {
      interval: '5m',
      input_series: [
        ...['good', 'late', 'never'].map((name) => series(`kube_cronjob_created{cronjob="${name}-offsite"}`, '0x36')),
        series('kube_cronjob_status_last_successful_time{cronjob="good-offsite"}', '0x11 3600x11 7200x12'),
        series('kube_cronjob_status_last_successful_time{cronjob="late-offsite"}', '0x36'),
        series(`${failed}, instance="good"}`, '0x36'),
        series(`${failed}, instance="retrying"}`, '1x11 0x24'),
      ],
      promql_expr_test: [
        firing('KvorumOffsiteCopyTooOld', '2h'),
        firing('KvorumOffsiteCopyTooOld', '3h', '{cronjob="late-offsite"}', '{cronjob="never-offsite"}'),
        firing('KvorumOffsiteCopyFailing', '70m', '{instance="retrying"}'),
        firing('KvorumOffsiteCopyFailing', '3h'),
      ],
    };
    const path = join(temporaryDirectory(), 'alerts.test.yml');
    writeFileSync(path, stringify({ rule_files: [join(root, 'deploy/offsite/alerts.yml')], tests: [ruleTest] }));
    const { code, stdout, stderr } = await startProgram(promtool, ['test', 'rules', path]).result;
    expect(code, stdout + stderr).toBe(0);
  });
});
