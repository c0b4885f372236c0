// Formats sizes and durations for people. Messages, the command line, reports and the console all use these.

const sizeUnits = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];

/** Formats a size in binary units, such as `512 B`, `320 MiB` or `1.5 GiB`. */
export function formatBytes(bytes: number): string {
  let [size, power] = [bytes, 0];
  for (; size >= 1_023.5 && power < sizeUnits.length - 1; power++) size /= 1_024;
  return `${Number(size.toFixed(size < 100 ? 1 : 0))} ${sizeUnits[power]}`;
}

/** Formats a duration, such as `820 ms` or `4.2 s`, and from a minute on in two units, such as `3 min 20 s` or `6 days 23 h`. */
export function formatDuration(durationMs: number): string {
  if (durationMs <= 0) return '0 s';
  if (durationMs < 0.9995) return `${Math.round(durationMs * 1_000)} µs`;
  if (durationMs < 9.95) return `${durationMs.toFixed(1)} ms`;
  if (durationMs < 999.5) return `${Math.round(durationMs)} ms`;
  if (durationMs < 59_950) return `${(durationMs / 1_000).toFixed(1)} s`;
  const seconds = Math.round(durationMs / 1_000);
  if (seconds < 3_600) return inTwoUnits(seconds, 60, 'min', 's');
  const minutes = Math.round(seconds / 60);
  if (minutes < 48 * 60) return inTwoUnits(minutes, 60, 'h', 'min');
  return inTwoUnits(Math.round(minutes / 60), 24, 'days', 'h');
}

function inTwoUnits(count: number, ratio: number, largeUnit: string, smallUnit: string): string {
  const large = `${Math.floor(count / ratio)} ${largeUnit}`;
  return count % ratio === 0 ? large : `${large} ${count % ratio} ${smallUnit}`;
}
