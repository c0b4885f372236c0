// The platform's clocks, timers and warning output. They are captured at load time, so that fake timers
// installed later by a test cannot stall a client whose cluster runs in real time.

const { setTimeout, clearTimeout, setImmediate, performance, Date } = globalThis;

export const platform = {
  setTimeout,
  clearTimeout,
  setImmediate,
  nowMs: performance.now.bind(performance),
  wallMs: Date.now.bind(Date),
  warn: (message: string): void => process.emitWarning(message, 'KvorumWarning'),
} as const;
