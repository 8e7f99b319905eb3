/** Values that need no quotes. */
const PLAIN = /^[\w.:/@%+-]+$/;
/** Clients choose their names: none of them may begin a line of its own, or steer a terminal. */
const CONTROL = /[\u0000-\u001f\u007f-\u009f]/g;

/** A JSON line of the log for people: time, level, sentence, then `name=value`; a stack follows in indented lines. */
export function logText(jsonLine: string): string {
  const { time, level, msg, stack, ...fields } = JSON.parse(jsonLine) as Record<string, unknown>;
  const values = Object.entries(fields).map(([name, value]) => ` ${name}=${valueText(value)}`);
  const head = `${String(time)} ${String(level).toUpperCase().padEnd(5)} ${String(msg)}`;
  const lines = [`${head} ${values.join('')}`.trimEnd()];
  if (typeof stack === 'string') lines.push(...stack.split('\n').map((line) => `    ${line}`));
  return lines.map((line) => `${line.replace(CONTROL, ' ')}\n`).join('');
}

function valueText(value: unknown): string {
  return typeof value === 'string' && PLAIN.test(value) ? value : JSON.stringify(value);
}
