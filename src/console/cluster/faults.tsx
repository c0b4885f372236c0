// The fault buttons of `kvorum dev`, and its timeline of terms and leaders.

import type { VNode } from 'preact';
import { formatDuration } from '../../base/units.js';
import { asApiError, send } from '../data/api.js';
import { devClusterState, type NodeRoleSample, type DevState } from '../data/cluster.js';
import { reloadAll } from '../data/load.js';
import { config } from '../data/session.js';
import { buildJsonCall } from '../text/curl.js';
import { showToast } from '../ui/action.js';
import { Card, LoadResultView } from '../ui/parts.js';

const timelineWindowMsMin = 10_000;
const timelineWindowMsMax = 120_000;
const eventsMax = 50;

function injectFault(fault: string, node: string): void {
  const baseUrl = config.value.devOrigin ?? '';
  send(buildJsonCall('POST', '/console/dev', { fault, node }), { baseUrl, token: '' }).then(reloadAll, (error) =>
    showToast(`Cannot ${fault} ${node}: ${asApiError(error).message}`),
  );
}

export function FaultButtons({ sample: { node, role, isPartitioned } }: { readonly sample: NodeRoleSample }): VNode {
  const isStopped = role === 'stopped';
  return (
    <footer>
      <button class={isStopped ? 'primary' : ''} onClick={() => injectFault(isStopped ? 'restart' : 'kill', node)}>
        {isStopped ? 'Restart' : 'Kill'}
      </button>
      <button
        class={isPartitioned ? 'primary' : ''}
        disabled={isStopped}
        onClick={() => injectFault(isPartitioned ? 'heal' : 'partition', node)}
      >
        {isPartitioned ? 'Heal' : 'Partition'}
      </button>
    </footer>
  );
}

/** Without node cards, which need a reachable node, the buttons are shown here. */
export function Timeline({ hasNodeCards }: { readonly hasNodeCards: boolean }): VNode {
  const legend = Object.entries({
    leader: 'leader',
    follower: 'follower',
    waiting: 'no leader',
    stopped: 'stopped',
    partitioned: 'partitioned',
  });
  const tools = (
    <span class="legend">
      {legend.map(([kind, label]) => (
        <span>
          <i class={`span ${kind}`} /> {label}
        </span>
      ))}
    </span>
  );
  return (
    <Card title="Terms and leaders" toolbar={tools}>
      <LoadResultView result={devClusterState.value}>
        {(state) => (
          <div class="timeline">
            <NodeRoleTimelines state={state} hasButtons={!hasNodeCards} />
            <ol aria-label="Events" tabIndex={0}>
              {timelineEvents(state).map(({ atMs, text }) => (
                <li>
                  <time>{`${new Date(atMs).toLocaleTimeString('sv-SE')}.${Math.floor((atMs % 1_000) / 100)}`}</time>
                  {text}
                </li>
              ))}
            </ol>
          </div>
        )}
      </LoadResultView>
    </Card>
  );
}

function NodeRoleTimelines({ state, hasButtons }: { readonly state: DevState; readonly hasButtons: boolean }): VNode {
  const { nowMs, nodes, timeline } = state;
  const windowMs = Math.min(timelineWindowMsMax, Math.max(timelineWindowMsMin, nowMs - (timeline[0]?.atMs ?? nowMs)));
  const percent = (atMs: number): number => Math.max(0, 100 - ((nowMs - atMs) * 100) / windowMs);
  const spansOf = (node: string): VNode[] => {
    const own = timeline.filter((sample) => sample.node === node);
    return own.flatMap(({ atMs, role, term, isPartitioned }, at) => {
      const [left, right] = [percent(atMs), percent(own[at + 1]?.atMs ?? nowMs)];
      const style = { left: `${left}%`, width: `${right - left}%` };
      return right === 0 ? (
        []
      ) : (
        <div class={`span ${role} ${isPartitioned ? 'partitioned' : ''}`} style={style} title={`${role}, term ${term}`}>
          {role === 'leader' && right - left > 7 && `term ${term}`}
        </div>
      );
    });
  };
  return (
    <div class="lanes">
      {nodes.map((sample) => (
        <div class="row">
          <strong>{sample.node}</strong>
          <div class="lane">{spansOf(sample.node)}</div>
          {hasButtons && <FaultButtons sample={sample} />}
        </div>
      ))}
      <div class="row scale">
        <span>{formatDuration(windowMs)} ago</span>
        <span>Kill or partition the leader to watch a failover.</span>
        <span>now</span>
      </div>
    </div>
  );
}

/** Newest first. */
function timelineEvents({ timeline }: DevState): { atMs: number; text: string }[] {
  const latest = new Map<string, NodeRoleSample>();
  const events = timeline.flatMap((sample) => {
    const text = describeChange(latest.get(sample.node), sample);
    latest.set(sample.node, sample);
    return text === undefined ? [] : [{ atMs: sample.atMs, text: `${sample.node} ${text}` }];
  });
  return events.slice(-eventsMax).reverse();
}

function describeChange(
  before: NodeRoleSample | undefined,
  { role, term, isPartitioned }: NodeRoleSample,
): string | undefined {
  if (role === 'stopped') return 'stopped';
  if (isPartitioned !== (before?.isPartitioned ?? false)) return isPartitioned ? 'was partitioned' : 'was reconnected';
  if (role === 'starting') return 'started';
  if (role === 'leader') return `became the leader of term ${term}`;
  return before?.role === 'leader' ? 'stepped down' : undefined;
}
