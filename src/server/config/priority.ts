// The bounds of a member's priority for leadership (server/members/priority-policy.ts).

export const priorityMax = 1_000;

export const priorityRuleText = `a whole number from 0 to ${priorityMax}`;

export function isPriority(value: unknown): value is number {
  return typeof value === 'number' && Number.isInteger(value) && value >= 0 && value <= priorityMax;
}
