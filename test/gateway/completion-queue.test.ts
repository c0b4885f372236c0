// Results that complete together reach their callers over several ticks.

import { expect, test } from 'vitest';
import { CompletionQueue, completionsPerTickMax } from '../../src/gateway/completion-queue.js';

test('completions keep their order, and none is lost when the node stops', () => {
  const [ticks, completed]: [(() => void)[], number[]] = [[], []];
  const queue = new CompletionQueue({ defer: (callback) => void ticks.push(callback) });
  const numbers = Array.from({ length: 5 * completionsPerTickMax }, (_, at) => at);
  for (const number of numbers) queue.add(() => completed.push(number));
  for (let tick = 1; tick <= 3; tick++, ticks.shift()?.()) expect(completed).toHaveLength(tick * completionsPerTickMax);
  queue.close();
  expect(completed).toEqual(numbers);
});
