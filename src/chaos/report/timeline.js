// The browser script of the chaos report. It draws faults, node states, programs and client operations on one
// time axis, and handles hovering, zooming and panning. `report.ts` inlines this file, so it must not import anything at
// run time. It writes only plain text, so that data can never become markup.
//
// It is JavaScript so that the same file serves from src and from dist. `tsconfig.browser.json` type-checks it.

/** @typedef {import('./timeline-format.js').TimelineData} TimelineData */

/**
 * The operations of one client, in call order. `longest` is the greatest duration among them, in milliseconds.
 * @typedef {{ name: string, from: Float64Array, to: Float64Array, flags: Uint8Array, key: Uint32Array, longest: number }} Lane
 */

const canvas = /** @type {HTMLCanvasElement} */ (document.getElementById('timeline'));
const context = /** @type {CanvasRenderingContext2D} */ (canvas.getContext('2d'));
const readout = /** @type {HTMLElement} */ (document.getElementById('readout'));
/** @type {TimelineData} */
const data = JSON.parse(document.getElementById('timeline-data')?.textContent ?? '');
const kinds = ['get', 'put', 'delete', 'cas', 'txn'];
const statuses = ['ok', 'failed', 'unknown'];
const lanes = decode();
const faults = assignFaultRows();
const faultRows = faults.reduce((rows, { row }) => Math.max(rows, row + 1), 1);
const rowHeight = 18;
const faultHeight = 17;
const axisHeight = 24;
const gap = 8;
/** @type {Record<string, string>} */
const colors = {};
/** @type {Map<number, { x: number, y: number }>} */
const pointers = new Map();
/** The visible time range, in milliseconds. */
let view = { from: 0, to: data.endMs };
let size = { width: 0, left: 0, plot: 0, height: 0 };
let bandOpacity = 0;
let scheduled = false;
/** @type {{ x: number, from: number, to: number } | null} */
let drag = null;
/** @type {{ distance: number, from: number, to: number } | null} */
let pinch = null;

/**
 * Decodes `data.operations` into one lane per client.
 * @returns {Lane[]}
 */
function decode() {
  const text = atob(data.operations);
  let position = 0;
  function next() {
    let value = 0;
    let scale = 1;
    let byte;
    do {
      byte = text.charCodeAt(position++);
      value += (byte & 127) * scale;
      scale *= 128;
    } while (byte & 128);
    return value;
  }
  return data.clients.map((name) => {
    const count = next();
    let at = 0;
    let longest = 0;
    const lane = {
      name,
      from: new Float64Array(count),
      to: new Float64Array(count),
      flags: new Uint8Array(count),
      key: new Uint32Array(count),
      longest: 0,
    };
    for (let i = 0; i < count; i++) {
      at += next() / 1000;
      const durationMs = next() / 1000;
      lane.from[i] = at;
      lane.to[i] = at + durationMs;
      lane.flags[i] = next();
      lane.key[i] = next();
      longest = Math.max(longest, durationMs);
    }
    lane.longest = longest;
    return lane;
  });
}

/** Puts each fault in the first row where it overlaps no other. */
function assignFaultRows() {
  /** @type {number[]} */
  const ends = [];
  const margin = data.endMs / 400;
  return data.faults.map((fault) => {
    let row = 0;
    while (row < ends.length && ends[row] > fault.from) row++;
    ends[row] = fault.to + margin;
    return { ...fault, row };
  });
}

function readColors() {
  const style = getComputedStyle(document.documentElement);
  [
    'paper',
    'card',
    'ink',
    'soft',
    'line',
    'write',
    'read',
    'failed',
    'unknown',
    'bad',
    'good',
    'leader',
    'follower',
    'other',
    'down',
    'process',
    'network',
    'clients',
    'disk',
  ].forEach((name) => {
    colors[name] = style.getPropertyValue('--' + name).trim();
  });
  bandOpacity = Number(style.getPropertyValue('--band'));
}

function layout() {
  const width = canvas.clientWidth;
  const ratio = window.devicePixelRatio || 1;
  const height = laneTop(lanes.length) + axisHeight;
  canvas.style.height = height + 'px';
  canvas.width = Math.round(width * ratio);
  canvas.height = Math.round(height * ratio);
  context.setTransform(ratio, 0, 0, ratio, 0, 0);
  const left = width < 600 ? 44 : 64;
  size = { width, left, plot: Math.max(10, width - left - 8), height };
  schedule();
}

/**
 * Converts a time to a horizontal pixel position.
 * @param {number} ms
 */
function x(ms) {
  return size.left + ((ms - view.from) / (view.to - view.from)) * size.plot;
}
/** @param {number} px */
function timeAt(px) {
  return view.from + ((px - size.left) / size.plot) * (view.to - view.from);
}
/** @param {number} row */
function faultTop(row) {
  return 6 + row * faultHeight;
}
/** @param {number} index */
function nodeTop(index) {
  return 6 + faultRows * faultHeight + gap + index * rowHeight;
}
/** @param {number} index */
function programTop(index) {
  return nodeTop(data.nodes.length) + gap + index * rowHeight;
}
/** @param {number} index */
function laneTop(index) {
  return programTop(data.programs.length) + (data.programs.length === 0 ? 0 : gap) + index * rowHeight;
}

function schedule() {
  if (scheduled) return;
  scheduled = true;
  requestAnimationFrame(() => {
    scheduled = false;
    draw();
  });
}

function draw() {
  context.clearRect(0, 0, size.width, size.height);
  context.font = '12px system-ui, sans-serif';
  context.textBaseline = 'middle';
  drawAxis();
  context.save();
  context.beginPath();
  context.rect(size.left, 0, size.plot, size.height);
  context.clip();
  drawBands();
  drawNodes();
  data.programs.forEach(drawProgram);
  lanes.forEach(drawLane);
  drawFaults();
  context.restore();
  drawNames();
}

function drawAxis() {
  const span = view.to - view.from;
  const steps = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1e3, 2e3, 5e3, 1e4, 2e4, 3e4, 6e4, 12e4, 3e5, 6e5, 18e5, 36e5];
  const ticksMax = size.width < 600 ? 4 : 9;
  const step =
    steps.find((candidate) => {
      return span / candidate <= ticksMax;
    }) || 72e5;
  context.textAlign = 'center';
  for (let at = Math.ceil(view.from / step) * step; at <= view.to; at += step) {
    context.fillStyle = colors.line;
    context.fillRect(Math.round(x(at)), 0, 1, size.height - axisHeight + 4);
    context.fillStyle = colors.soft;
    if (x(at) > size.left + 12 && x(at) < size.width - 16)
      context.fillText(formatTime(at, step), x(at), size.height - axisHeight / 2 + 2);
  }
}

/**
 * Formats a time as `m:ss`, with as many decimals as the tick step needs.
 * @param {number} ms
 * @param {number} step
 */
function formatTime(ms, step) {
  const minutes = Math.floor(ms / 60000);
  const seconds = (ms % 60000) / 1000;
  const digits = step >= 1000 ? 0 : step >= 100 ? 1 : step >= 10 ? 2 : 3;
  const text = seconds.toFixed(digits);
  return minutes + ':' + (seconds < 10 ? '0' : '') + text;
}

function drawBands() {
  context.globalAlpha = bandOpacity;
  faults.forEach((fault) => {
    if (fault.to < view.from || fault.from > view.to) return;
    context.fillStyle = colors[fault.group];
    context.fillRect(
      x(fault.from),
      faultTop(fault.row),
      Math.max(1.5, x(fault.to) - x(fault.from)),
      laneTop(lanes.length) - faultTop(fault.row),
    );
  });
  context.globalAlpha = 1;
}

function drawFaults() {
  context.textAlign = 'left';
  faults.forEach((fault) => {
    if (fault.to < view.from || fault.from > view.to) return;
    const left = Math.max(size.left, x(fault.from));
    const right = Math.min(size.left + size.plot, x(fault.to));
    context.fillStyle = colors[fault.group];
    context.fillRect(x(fault.from), faultTop(fault.row) + 1, Math.max(2, x(fault.to) - x(fault.from)), faultHeight - 3);
    // Omit a label that does not fit. The color shows the group, and hovering shows the rest.
    if (context.measureText(fault.kind).width > right - left - 6) return;
    context.fillStyle = colors.paper;
    context.fillText(fault.kind, left + 4, faultTop(fault.row) + faultHeight / 2);
  });
}

function drawNodes() {
  data.phases.forEach((phase) => {
    const from = phase[3];
    const to = phase[4];
    if (to < view.from || from > view.to) return;
    const top = nodeTop(phase[0]);
    const condition = phase[1];
    const left = x(from);
    const width = Math.max(1, x(to) - left);
    if (condition === 'down') {
      context.fillStyle = colors.down;
      context.globalAlpha = 0.35;
      context.fillRect(left, top + 7, width, 4);
      context.globalAlpha = 1;
      return;
    }
    context.fillStyle = colors[condition === 'leader' || condition === 'follower' ? condition : 'other'];
    const height = condition === 'follower' ? 4 : rowHeight - 4;
    context.fillRect(left, top + (rowHeight - height) / 2, width, height);
    if (condition !== 'leader') return;
    const label = 'term ' + phase[2];
    const start = Math.max(left, size.left) + 5;
    if (start + context.measureText(label).width > left + width - 3) return;
    context.fillStyle = colors.paper;
    context.textAlign = 'left';
    context.fillText(label, start, top + rowHeight / 2);
  });
}

/**
 * Draws a bar for each start, a tick for each line of output, and a mark for each exit.
 * @param {TimelineData['programs'][number]} program
 * @param {number} index
 */
function drawProgram({ processes, lines }, index) {
  const top = programTop(index);
  context.fillStyle = colors.down;
  processes.forEach(({ from, to }) => context.fillRect(x(from), top + 7, x(to) - x(from), 4));
  context.fillStyle = colors.ink;
  lines.forEach(([at]) => context.fillRect(x(at), top + 4, 1, rowHeight - 8));
  processes.forEach(({ to, outcome }) => {
    context.fillStyle = colors[{ succeeded: 'good', failed: 'bad', stopped: 'down' }[outcome]];
    context.fillRect(x(to) - 2, top + 1, 6, rowHeight - 2);
  });
}

/**
 * The drawing order of an operation, and the index of its color in `drawLane`.
 * @param {number} flags
 */
function rank(flags) {
  if (flags & 64) return 4;
  const status = (flags >> 3) & 7;
  return status === 2 ? 3 : status === 1 ? 0 : (flags & 7) === 0 ? 1 : 2;
}

/**
 * @param {Lane} lane
 * @param {number} index
 */
function drawLane(lane, index) {
  const top = laneTop(index) + 3;
  const height = rowHeight - 6;
  const names = ['failed', 'read', 'write', 'unknown', 'bad'];
  const first = lowerBound(lane.from, view.from - lane.longest);
  const last = lowerBound(lane.from, view.to);
  for (let wanted = 0; wanted < names.length; wanted++) {
    context.fillStyle = colors[names[wanted]];
    let drawn = -1e9;
    for (let i = first; i < last; i++) {
      if (rank(lane.flags[i]) !== wanted || lane.to[i] < view.from) continue;
      const left = x(lane.from[i]);
      const right = Math.max(left + 1, x(lane.to[i]) - 0.5);
      if (right <= drawn) continue;
      context.fillRect(Math.max(left, drawn), top, right - Math.max(left, drawn), height);
      drawn = right;
      if (right - left < 70) continue;
      const onStrong = wanted === 3 ? '#1b1d20' : colors.paper;
      context.fillStyle = wanted < 2 ? colors.ink : onStrong;
      context.textAlign = 'left';
      context.save();
      context.beginPath();
      context.rect(left, top, right - left - 3, height);
      context.clip();
      context.fillText(operationLabel(lane, i), Math.max(left, size.left) + 4, top + height / 2);
      context.restore();
      context.fillStyle = colors[names[wanted]];
    }
  }
}

/**
 * The index of the first value that is not below `wanted`.
 * @param {Float64Array} values
 * @param {number} wanted
 */
function lowerBound(values, wanted) {
  let low = 0;
  let height = values.length;
  while (low < height) {
    const middle = (low + height) >> 1;
    if (values[middle] < wanted) low = middle + 1;
    else height = middle;
  }
  return low;
}

function drawNames() {
  context.textAlign = 'right';
  context.fillStyle = colors.soft;
  context.fillText('faults', size.left - 6, faultTop(0) + faultHeight / 2);
  data.nodeLabels.forEach((name, index) => {
    context.fillText(name, size.left - 6, nodeTop(index) + rowHeight / 2, size.left - 8);
  });
  data.programs.forEach(({ id }, index) => {
    context.fillText(id, size.left - 6, programTop(index) + rowHeight / 2, size.left - 8);
  });
  lanes.forEach((lane, index) => {
    context.fillText(lane.name, size.left - 6, laneTop(index) + rowHeight / 2, size.left - 8);
  });
}

/**
 * @param {number} px
 * @param {number} py
 */
function updateReadout(px, py) {
  const at = timeAt(px);
  readout.textContent = describeItemAt(at, py) ?? formatTime(Math.max(0, at), 10);
}

/**
 * Describes the fault, node state, program or operation under the pointer, if any.
 * @param {number} at
 * @param {number} py
 */
function describeItemAt(at, py) {
  const slack = ((view.to - view.from) / size.plot) * 3;
  if (py < nodeTop(0)) {
    const pointedRow = Math.floor((py - faultTop(0)) / faultHeight);
    const fault = faults.findLast(({ row, from, to }) => row === pointedRow && at >= from - slack && at <= to + slack);
    return fault && `fault ${fault.id}, ${fault.kind}: ${fault.label} (${formatSpan(fault.from, fault.to)})`;
  }
  if (py < programTop(0)) {
    const pointedNode = Math.floor((py - nodeTop(0)) / rowHeight);
    const phase = data.phases.findLast(([node, , , from, to]) => node === pointedNode && at >= from && at <= to);
    if (phase === undefined) return undefined;
    const [node, condition, term, from, to] = phase;
    const state = condition === 'down' ? 'no response' : `${condition} in term ${term}`;
    return `${data.nodes[node]}: ${state} (${formatSpan(from, to)})`;
  }
  if (py < laneTop(0)) return describeProgramAt(Math.floor((py - programTop(0)) / rowHeight), at, slack);
  const lane = lanes.at(Math.floor((py - laneTop(0)) / rowHeight));
  if (lane === undefined) return undefined;
  for (let i = lowerBound(lane.from, at + slack) - 1; i >= 0 && lane.from[i] >= at - slack - lane.longest; i--) {
    if (lane.to[i] < at - slack) continue;
    const status = statuses[(lane.flags[i] >> 3) & 7];
    return `${lane.name}: ${operationLabel(lane, i)}, ${status} (${formatSpan(lane.from[i], lane.to[i])})`;
  }
  return undefined;
}

/**
 * Describes the exit or the nearest line of output within `slack` of the time, if any.
 * @param {number} index
 * @param {number} at
 * @param {number} slack
 */
function describeProgramAt(index, at, slack) {
  const program = data.programs.at(index);
  if (program === undefined) return undefined;
  const near = program.lines.filter(([lineAt]) => Math.abs(lineAt - at) <= slack);
  const line = near.sort((a, b) => Math.abs(b[0] - at) - Math.abs(a[0] - at)).at(-1);
  const exit = program.processes.find(({ to }) => Math.abs(to - at) <= slack);
  const parts = [
    ...(line === undefined ? [] : [`${program.id} at ${formatTime(line[0], 10)}: ${line[1]}`]),
    ...(exit === undefined ? [] : [`${program.id} at ${formatTime(exit.to, 10)} ${exit.description}`]),
  ];
  return parts.length === 0 ? undefined : parts.join(' · ');
}

/**
 * @param {Lane} lane
 * @param {number} index
 */
function operationLabel(lane, index) {
  return `${kinds[lane.flags[index] & 7]} ${data.keys[lane.key[index]]}`;
}

/**
 * @param {number} from
 * @param {number} to
 */
function formatSpan(from, to) {
  const ms = to - from;
  return `at ${formatTime(Math.max(0, from), 10)}, ${ms < 1000 ? `${ms.toFixed(1)} ms` : `${(ms / 1000).toFixed(1)} s`}`;
}

/**
 * Shows this time range, clamped to the run.
 * @param {number} from
 * @param {number} to
 */
function show(from, to) {
  const widthMin = 2;
  const width = Math.min(data.endMs, Math.max(widthMin, to - from));
  const start = Math.min(Math.max(0, from), data.endMs - width);
  view = { from: start, to: start + width };
  schedule();
}

/**
 * Zooms around the pixel position, by default the middle.
 * @param {number} factor
 * @param {number} [px]
 */
function zoom(factor, px) {
  const at = px === undefined ? (view.from + view.to) / 2 : timeAt(px);
  show(at - (at - view.from) * factor, at + (view.to - at) * factor);
}

/** @param {number} fraction */
function pan(fraction) {
  const by = (view.to - view.from) * fraction;
  show(view.from + by, view.to + by);
}

/** @param {MouseEvent} event */
function pointerPosition(event) {
  const box = canvas.getBoundingClientRect();
  return { x: event.clientX - box.left, y: event.clientY - box.top };
}

canvas.addEventListener(
  'wheel',
  (event) => {
    if (event.ctrlKey || event.metaKey) {
      event.preventDefault();
      zoom(Math.exp(event.deltaY / 300), pointerPosition(event).x);
    } else if (Math.abs(event.deltaX) > Math.abs(event.deltaY)) {
      event.preventDefault();
      pan(event.deltaX / size.plot);
    }
  },
  { passive: false },
);
canvas.addEventListener('pointerdown', (event) => {
  canvas.setPointerCapture(event.pointerId);
  pointers.set(event.pointerId, pointerPosition(event));
  drag = { x: pointerPosition(event).x, from: view.from, to: view.to };
  pinch = pointers.size === 2 ? { distance: pinchDistance(), from: view.from, to: view.to } : null;
});
canvas.addEventListener('pointermove', (event) => {
  const at = pointerPosition(event);
  updateReadout(at.x, at.y);
  if (!pointers.has(event.pointerId)) return;
  pointers.set(event.pointerId, at);
  if (pinch) {
    const middle = (pinch.from + pinch.to) / 2;
    const half = (((pinch.to - pinch.from) / 2) * pinch.distance) / Math.max(20, pinchDistance());
    show(middle - half, middle + half);
  } else if (drag) {
    const by = ((drag.x - at.x) / size.plot) * (drag.to - drag.from);
    show(drag.from + by, drag.to + by);
  }
});
/** @type {const} */ (['pointerup', 'pointercancel']).forEach((name) => {
  canvas.addEventListener(name, (event) => {
    pointers.delete(event.pointerId);
    drag = null;
    pinch = null;
  });
});
canvas.addEventListener('dblclick', (event) => {
  zoom(0.4, pointerPosition(event).x);
});
canvas.addEventListener('keydown', (event) => {
  /** @type {Record<string, (() => void) | undefined>} */
  const actions = {
    ArrowLeft: () => pan(-0.2),
    ArrowRight: () => pan(0.2),
    '+': () => zoom(0.6),
    '=': () => zoom(0.6),
    '-': () => zoom(1 / 0.6),
    0: () => show(0, data.endMs),
  };
  const action = actions[event.key];
  if (!action) return;
  event.preventDefault();
  action();
});
function pinchDistance() {
  const all = Array.from(pointers.values());
  return Math.abs(all[0].x - all[1].x);
}

document.addEventListener('click', (event) => {
  const button = event.target instanceof Element && event.target.closest('button[data-zoom], button[data-show]');
  if (!(button instanceof HTMLElement)) return;
  if (button.dataset.show) {
    const range = button.dataset.show.split(' ').map(Number);
    const margin = Math.max(200, (range[1] - range[0]) * 0.6);
    show(range[0] - margin, range[1] + margin);
    canvas.scrollIntoView({ block: 'center' });
    canvas.focus({ preventScroll: true });
  } else if (button.dataset.zoom === 'all') show(0, data.endMs);
  else zoom(Number(button.dataset.zoom));
});
matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => {
  readColors();
  schedule();
});
window.addEventListener('resize', layout);
readColors();
layout();
draw();
document.documentElement.dataset.timeline = 'drawn';
