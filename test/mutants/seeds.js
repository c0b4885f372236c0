// The child process for a mutant. Runs simulator seeds on the given build until an invariant is violated, and
// reports to its parent after each seed. Exits when its parent does.
//
//   node seeds.js <dist directory> <first seed> <number of seeds>

import { setImmediate as round } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';

const [directory, first, count] = process.argv.slice(2);
process.on('disconnect', () => process.exit());

const load = (path) => import(pathToFileURL(`${directory}/${path}`).href);
const [{ planOf }, { runSimulation }] = await Promise.all([load('sim/plan/generate.js'), load('sim/run/simulator.js')]);

for (let seed = Number(first); seed < Number(first) + Number(count); seed++) {
  const violation = runOne(seed);
  process.send({ seed, violation });
  // Yield to the event loop, above all to notice that the parent has exited.
  await round();
  if (violation !== undefined) break;
}
process.disconnect();

function runOne(seed) {
  try {
    const [violation] = runSimulation(planOf(seed)).violations;
    return violation && { id: violation.id, where: violation.where, message: violation.message };
  } catch (error) {
    // The simulator itself threw. No checker found this, but it still counts as a detection.
    return { id: 'exception', where: 'simulator', message: String(error?.stack ?? error) };
  }
}
