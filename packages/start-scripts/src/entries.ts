/* The sources of configuration keys: properties files, the proxy's JSON file and JVM options. */
import { readFileSync } from 'node:fs';
import { Properties } from 'properties-file/parser';
import { errorText, MqError } from '@raftmq/base';

/** One key with its value. */
export interface Entry {
  readonly key: string;
  readonly value: string;
  /** The source, for messages: `broker.conf:3`. */
  readonly from: string;
}

/** The source of the keys that are arguments. */
export const COMMAND_LINE = 'command line';

export type Variables = Readonly<Record<string, string | undefined>>;

export const invalid = (message: string): MqError => new MqError('CONFIG_INVALID', message);

/** @throws MqError CONFIG_INVALID with all of the problems, if there are any */
export function refuseAll(problems: readonly string[]): void {
  if (problems.length > 0) throw invalid(problems.join('\n'));
}

/** Reads UTF-8, or the UTF-16 that Windows PowerShell writes. Drops a byte order mark. */
function readText(path: string): string {
  let bytes: Buffer;
  try {
    bytes = readFileSync(path);
  } catch (error) {
    throw invalid(`cannot read the config file ${path}: ${errorText(error)}`);
  }
  const isUtf16 = bytes[0] === 0xff && bytes[1] === 0xfe;
  return bytes.toString(isUtf16 ? 'utf16le' : 'utf8').replace(/^\ufeff/, '');
}

const PATH_KEY = /^\s*([\w.]*(?:path|dir|file|home)[\w.]*)[\s=:]/i;

/** Why the path in a line would not be read as its author meant it; null if it would. */
function pathProblem(line: string): string | null {
  if (line.includes('\ufffd')) return 'is not valid UTF-8: save the file as UTF-8';
  // A last backslash continues the line, unless it ends a Windows path.
  const text = /[=\s][A-Za-z]:|\\./.test(line.trimEnd()) ? line : line.trimEnd().replace(/\\$/, '');
  if (!text.replace(/\\([\\:= #!]|u[\da-fA-F]{4})/g, '').includes('\\')) return null;
  return 'has a single backslash, which is an escape character in this file: write the path with slashes (D:/rocketmq/store) or with doubled backslashes';
}

/**
 * Reads a file in the syntax of Java properties. Unlike Java, it reads UTF-8, and drops white space
 * after a value.
 *
 * @throws MqError CONFIG_INVALID
 */
export function propertiesIn(path: string): Entry[] {
  const text = readText(path);
  refuseAll(
    text.split('\n').flatMap((line, index) => {
      const key = PATH_KEY.exec(line)?.[1];
      const problem = key === undefined ? null : pathProblem(line);
      return problem === null ? [] : `${key} (${path}:${index + 1}) ${problem}`;
    }),
  );
  return new Properties(text).getProperties().map((node) => ({
    key: node.key,
    value: node.value.trim(),
    from: `${path}:${node.startingLineNumber}`,
  }));
}

/** RocketMQ takes its TLS settings from system properties, which must not be overlooked. */
export function tlsOptionsIn(variables: Variables): Entry[] {
  return ['JAVA_OPT', 'JAVA_OPT_EXT'].flatMap((from) =>
    [...(variables[from] ?? '').matchAll(/(?:^|\s)-D(tls\.[\w.]+)=(\S*)/g)].map(
      ([, key, value]) => ({ key: key!, value: value!, from }),
    ),
  );
}

/** The keys of `rmq-proxy.json` that have an equivalent in `broker.conf`. */
const PROXY_KEYS = new Map([
  ['grpcServerPort', 'grpcPort'],
  ['namesrvAddr', 'namesrvAddr'],
  ['tlsCertPath', 'tlsCertFile'],
  ['tlsKeyPath', 'tlsKeyFile'],
]);
const UNNEEDED_PROXY_KEYS =
  /ClusterName$|^proxy(Name|Mode)$|^remoting|^localServeAddr$|^tlsTestModeEnable$|Thread|Loop|Cache/;

/**
 * Reads the configuration file of RocketMQ's proxy.
 *
 * @throws MqError CONFIG_INVALID for a key that would change what clients see
 */
export function proxyConfigIn(path: string): { entries: Entry[]; notes: string[] } {
  const text = readText(path);
  let config: object;
  try {
    config = { ...(JSON.parse(text) as object) };
  } catch {
    throw invalid(`the proxy config file ${path} is not valid JSON`);
  }
  const entries: Entry[] = [];
  const unneeded: string[] = [];
  for (const [name, value] of Object.entries(config)) {
    const key = PROXY_KEYS.get(name);
    if (key !== undefined) entries.push({ key, value: String(value), from: path });
    else if (UNNEEDED_PROXY_KEYS.test(name)) unneeded.push(name);
    else
      throw invalid(
        `${name} (${path}) is not supported: remove it. RaftMQ reads ${[...PROXY_KEYS.keys()].join(', ')} from this file; put other settings into broker.conf`,
      );
  }
  const note = `not needed: ${unneeded.join(', ')} (the broker serves gRPC itself, and remoting on listenPort)`;
  return { entries, notes: unneeded.length === 0 ? [] : [note] };
}
