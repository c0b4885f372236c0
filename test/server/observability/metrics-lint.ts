// The rules of `promtool check metrics`, applied to a node's Prometheus output.

/** Units and spellings that Prometheus discourages, mapped to its base units. */
const otherUnits: Readonly<Record<string, string>> = {
  milliseconds: 'seconds',
  microseconds: 'seconds',
  nanoseconds: 'seconds',
  minutes: 'seconds',
  hours: 'seconds',
  days: 'seconds',
  bits: 'bytes',
  kilobytes: 'bytes',
  megabytes: 'bytes',
  gigabytes: 'bytes',
  kibibytes: 'bytes',
  mebibytes: 'bytes',
  percent: 'ratio',
  percents: 'ratio',
};
const abbreviations = ['s', 'ms', 'us', 'ns', 'sec', 'b', 'kb', 'mb', 'gb', 'tb', 'pb', 'm', 'h', 'd'];
const types = ['counter', 'gauge', 'histogram', 'summary', 'untyped'];
const ofHistograms = ['_count', '_sum', '_bucket'];

/** The lint errors in the text. */
export function lintMetrics(text: string): string[] {
  const problems: string[] = [];
  const declared = new Map<string, string>();
  const helped = new Set<string>();
  const familyOf = (sample: string): string | undefined =>
    declared.has(sample) ? sample : [...declared.keys()].find((name) => sample.startsWith(`${name}_`));
  for (const line of text.split('\n')) {
    const help = /^# HELP (\S+) \S/.exec(line);
    if (help?.[1] !== undefined) helped.add(help[1]);
    const [, name, type] = /^# TYPE (\S+) (\S+)$/.exec(line) ?? [];
    if (name !== undefined && type !== undefined) {
      if (declared.has(name)) problems.push(`${name}: declared twice`);
      declared.set(name, type);
      problems.push(...nameProblems(name, type).map((problem) => `${name}: ${problem}`));
      if (!helped.has(name)) problems.push(`${name}: no help`);
    } else if (line !== '' && !line.startsWith('#')) {
      const [, sample = '', labels = ''] = /^([^\s{]+)(\{.*\})? \S+$/.exec(line) ?? [];
      const family = familyOf(sample);
      if (family === undefined) problems.push(`${line}: a sample of nothing`);
      const isSized = ['histogram', 'summary'].includes(declared.get(family ?? '') ?? '');
      for (const label of ['le', 'quantile']) {
        if (!isSized && labels.includes(`${label}="`)) problems.push(`${sample}: label ${label}`);
      }
      const names = [...labels.matchAll(/(\w+)="/g)].map(([, label]) => label ?? '');
      problems.push(...names.filter((n) => !/^[a-z][a-z0-9_]*$/.test(n)).map((n) => `${sample}: characters of ${n}`));
    }
  }
  return problems;
}

function nameProblems(name: string, type: string): string[] {
  const problems: string[] = [];
  const message = name.split('_');
  if (!/^[a-z][a-z0-9_]*$/.test(name)) problems.push('characters that are not a to z, 0 to 9 or _');
  if (type === 'counter' && !name.endsWith('_total')) problems.push('a counter without _total');
  if (type !== 'counter' && name.endsWith('_total')) problems.push(`_total of a ${type}`);
  if (type !== 'histogram' && type !== 'summary') {
    const end = ofHistograms.find((suffix) => name.endsWith(suffix));
    if (end !== undefined) problems.push(`${end} of a ${type}`);
  }
  if (message.some((word) => types.includes(word))) problems.push('its type in its name');
  for (const word of message) {
    const base = Object.hasOwn(otherUnits, word) ? otherUnits[word] : undefined;
    if (base !== undefined) problems.push(`base unit ${base} instead of ${word}`);
  }
  const abbreviated = message.slice(1).find((word) => abbreviations.includes(word));
  if (abbreviated !== undefined) problems.push(`abbreviated unit ${abbreviated}`);
  return problems;
}
