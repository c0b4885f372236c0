// The responses of the routes under `/v1/kit` that several views show, and the links between those views.

import { linkTo } from '../data/route.js';
import type { ByteString } from '../text/bytes.js';

export interface KitError {
  readonly name: string;
  readonly message: string;
  readonly stack?: string;
  readonly cause?: KitError;
}

export const taskStates = [
  'dead',
  'stuck',
  'running',
  'ready',
  'waiting',
  'delayed',
  'succeeded',
  'cancelled',
  'discarded',
] as const;
export type TaskState = (typeof taskStates)[number];

/** A blocked task is also listed under its state. */
export const taskTabs = [...taskStates, 'blocked'] as const;
export type TaskTab = (typeof taskTabs)[number];

export interface TaskWait {
  readonly kind: 'sleep' | 'receive' | 'children';
  readonly name: string;
  readonly untilMs?: number;
  readonly children?: { readonly prefix: string; readonly idPrefix: string; readonly count: number };
}

export interface Task {
  readonly id: string;
  readonly state: TaskState;
  readonly attempts: number;
  readonly traceparent?: string;
  readonly createdMs: number;
  readonly key?: string;
  readonly group?: string;
  readonly priority?: number;
  readonly dueMs?: number;
  readonly endedMs?: number;
  readonly waitingFor?: TaskWait;
  readonly decision?: string;
  readonly error?: KitError;
  readonly failedStep?: string;
  readonly code?: number;
  readonly blockedBy?: TaskBlocker;
  readonly undoCause?: KitError & { readonly step?: string };
  readonly droppedResult?: string;
  readonly isCancelling?: boolean;
  readonly uncancelledQueues?: readonly string[];
  readonly skipped?: {
    readonly kind: 'undo' | 'confirm';
    readonly count: number;
    readonly steps: readonly { readonly name: string; readonly id: string }[];
  };
}

export interface Step {
  readonly name: string;
  readonly state: 'begun' | 'done' | 'confirmed' | 'undone';
  readonly result?: ValuePreview;
  readonly startedMs?: number;
  readonly endedMs?: number;
  readonly settledMs?: number;
  readonly wait?: TaskWait;
}

export interface TaskBlocker {
  readonly prefix: string;
  readonly id: string;
  /** Absent if the blocked task itself is named. */
  readonly via?: 'key' | 'child';
  readonly message: string;
}

export interface ValuePreview {
  readonly format: 'json' | 'msgpack' | 'text' | 'base64';
  readonly text: string;
  readonly isTruncated: boolean;
  readonly bytes: number;
  readonly version: number;
}

export function linkToTask(prefix: ByteString, id: ByteString, state?: ByteString): string {
  return linkTo('kit', { kind: 'queue', prefix, state, id });
}
