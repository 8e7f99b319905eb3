/** Values that need no quotes. */
const PLAIN = /^[\w.:/@%+-]+$/;
/**
 * Removed because clients choose some logged values, and could forge lines or control a terminal.
 */
const CONTROL = /[\u0000-\u001f\u007f-\u009f]/g;

/**
 * Formats a JSON log line as text: time, level, message, `name=value` fields, and an indented stack
 * trace.
 */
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
