import { readFileSync } from 'node:fs';
import type * as Yaml from 'yaml';
import { errorText, MqError } from '../errors.js';
import { type ConfigFile } from './config.js';

/** A JSON number with an exponent, such as `1e6`. */
const EXPONENT = /^-?\d+(\.\d+)?e[+-]?\d+$/i;

/**
 * Reads a YAML or JSON configuration file: one mapping from setting names to values.
 *
 * Values keep the text that the file has, and the setting's own parser reads that text. YAML's
 * type rules therefore never change a value: `007` and `1.10` stay as written.
 *
 * @throws MqError CONFIG_INVALID with the path and line number
 */
export function readConfigFile(path: string): ConfigFile {
  // eslint-disable-next-line @typescript-eslint/no-require-imports -- most starts read no file
  const yaml = require('yaml') as typeof Yaml;
  const { isAlias, isMap, isNode, isScalar, isSeq, LineCounter, parseDocument } = yaml;
  const lineCounter = new LineCounter();
  const document = parseDocument(readText(path), { lineCounter, prettyErrors: false });
  const lineOf = (node: unknown): number =>
    lineCounter.linePos(isNode(node) ? (node.range?.[0] ?? 0) : 0).line;
  const invalid = (line: number, reason: string): MqError =>
    new MqError('CONFIG_INVALID', `invalid config file ${path}:${line}: ${reason}`);
  const resolve = (node: unknown): unknown => (isAlias(node) ? node.resolve(document) : node);

  const [problem] = [...document.errors, ...document.warnings];
  if (problem !== undefined) {
    const reason = problem.code === 'MULTIPLE_DOCS' ? 'expected one document' : problem.message;
    throw invalid(lineCounter.linePos(problem.pos[0]).line, reason);
  }
  const root = document.contents;
  if (root === null) return { path, entries: [] };
  if (!isMap(root)) throw invalid(lineOf(root), 'expected a mapping of setting names to values');

  const entries = root.items.map(({ key, value }) => {
    const line = lineOf(key);
    if (!isScalar(key)) throw invalid(line, 'expected a setting name');
    const name = key.source;
    const textOf = (node: unknown): string => {
      if (!isScalar(node)) throw invalid(line, `"${name}" must be a value or a list of values`);
      if (node.value === null)
        throw invalid(line, `"${name}" has no value; remove the key, or write "" for empty text`);
      return node.source!;
    };
    const node = resolve(value);
    if (isSeq(node)) return { name, line, value: node.items.map(resolve).map(textOf) };
    const text = textOf(node);
    const isExponent = isScalar(node) && typeof node.value === 'number' && EXPONENT.test(text);
    return { name, line, value: text, ...(isExponent ? { number: Number(text) } : {}) };
  });
  return { path, entries };
}

function readText(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch (error) {
    throw new MqError('CONFIG_INVALID', `cannot read the config file ${path}: ${errorText(error)}`);
  }
}
