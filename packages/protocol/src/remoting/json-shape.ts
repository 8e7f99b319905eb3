import { MqError } from '@raftmq/base';

/** Any JSON of this size is parsed within a few milliseconds. */
export const SMALL_JSON_BYTES_MAX = 32 * 1024;
/** The largest heartbeat has three for each of its 8,192 subscriptions, and those of its groups. */
const CONTAINERS_MAX = 32_768;
/** The mapping of a static topic has a name for each of its 1,024 queues. */
const NAMES_MAX = 4_096;

const QUOTE = 0x22;
const COMMA = 0x2c;
const COLON = 0x3a;
const OPEN_LIST = 0x5b;
const BACKSLASH = 0x5c;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;

/** A tree of the sequences of field names that objects have. */
type Names = Map<string, Names>;

/**
 * Refuses JSON that takes many times longer to parse than a client's request of its size: very many
 * objects and lists, or very many different field names. A name counts again when it follows other
 * names than before. The syntax is not checked.
 *
 * @throws MqError BAD_REQUEST
 */
export function checkJsonShape(body: Buffer): void {
  if (body.length <= SMALL_JSON_BYTES_MAX) return;
  const text = body.toString('latin1');
  const root: Names = new Map();
  const open: Names[] = [];
  let containers = 0;
  let names = 0;
  let nameAt = 0;
  for (let at = 0; at < body.length; at++) {
    const byte = body[at];
    if (byte === QUOTE) at = endOfString(text, at);
    else if (byte === COMMA) nameAt = at + 1;
    else if (byte === CLOSE_OBJECT) open.pop();
    else if (byte === OPEN_OBJECT || byte === OPEN_LIST) {
      if (++containers > CONTAINERS_MAX) throw tooMany(`${CONTAINERS_MAX} objects and lists`);
      if (byte === OPEN_OBJECT) open.push(root);
      nameAt = at + 1;
    } else if (byte === COLON) {
      const before = open.pop() ?? root;
      const name = text.slice(nameAt, at);
      let after = before.get(name);
      if (after === undefined) {
        if (++names > NAMES_MAX) throw tooMany(`${NAMES_MAX} different field names`);
        before.set(name, (after = new Map<string, Names>()));
      }
      open.push(after);
      nameAt = at + 1;
    }
  }
}

/** Uses the native search, because large bodies are too rare for this code to be optimized. */
function endOfString(text: string, quoteAt: number): number {
  for (let at = text.indexOf('"', quoteAt + 1); at >= 0; at = text.indexOf('"', at + 1)) {
    let escapes = 0;
    while (text.charCodeAt(at - 1 - escapes) === BACKSLASH) escapes++;
    if (escapes % 2 === 0) return at;
  }
  return text.length;
}

function tooMany(limit: string): MqError {
  return new MqError(
    'BAD_REQUEST',
    `the JSON body has more than ${limit}; split the request, or remove unused fields`,
  );
}
