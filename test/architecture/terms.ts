/*
 * The words that this project does not use, each with the standard term to use instead.
 * `terms.test.ts` looks for them in file names, identifiers, strings and comments.
 */

/** A pattern over lower-case words separated by single spaces, and what to write instead. */
const TERMS: readonly (readonly [pattern: string, instead: string])[] = [
  ['doors?', 'API, listener, port'],
  ['(un)?answer(s|ed|ing)?', 'response, respond'],
  ['classic', 'remoting'],
  ['homes?', 'owning broker group, placement'],
  ['standings?', 'state'],
  ['queue index(es)?', 'ConsumeQueue'],
  ['chances?', 'probability, randomness'],
  ['anew', 'again, recreated, rebuilt'],
  ['under ?way', 'in flight, in progress'],
  ['power cuts?', 'power loss'],
  ['pass(es|ed|ing)? over', 'skip'],
  ['hand(s|ed|ing)? out', 'deliver'],
  ['repack(s|ed|ing)?', 'recompress'],
  ['(stands?|stood) still|standstills?', 'stall, pause'],
  ['signs? of life', 'keepalive, heartbeat'],
  ['patience|(im)?patient(ly)?', 'timeout, rate limit'],
  ['forgetful', 'log unverified'],
  ['plant(s|ed|ing)?', 'mutation, injected bug'],
  ['judg(e|es|ed|ing)|referees?', 'checker, oracle'],
  ['once only', 'deduplicated, idempotent'],
  ['retir(e|es|ed|ing|ement)', 'decommission'],
  ['nobody|somebody|whoever', 'the name of the actor'],
  ['strangers?|visitors?', 'unknown client, connection'],
  ['signposts?', 'wrong-port responder'],
  ['behaviours?|catalogues?', 'American spelling'],
];

/** Text that has such a word and cannot change. */
const FIXED_NAMES: readonly RegExp[] = [
  // Methods that replicas of different builds call during a rolling upgrade.
  /AnswerFrame|FindClassicClients|AskClassicClient/g,
  // The key of a replicated metadata record.
  /['`]standing[/'`]/g,
  // The kind in the stored keys of placement records.
  /PLACEMENT_KIND = 'homes'|`homes\/</g,
  // The prefix of the stored client id of a remoting producer.
  /REMOTING = 'classic:'/g,
  // The key under which the live setting `maxQueryResponseBytes` is stored.
  /setting\/queryAnswerBytesMax/g,
  // The same keys, as the simulator matches them.
  /\(homes\|fences\|finished\|standing\)/g,
  // An event type in the history files of `raftmq chaos`.
  /['`]standstill['`]/g,
  // Fields of RocketMQ's response to QUERY_CONSUME_QUEUE.
  /(min|max)QueueIndex/g,
  // Names that belong to other programs and to the operating system.
  /[A-Z_]*HOME\b|(\b|-D)(user|java|rocketmq)\.home\b|\bhome:|ProtectHome|rocketmqHome|\/home\/rocketmq/g,
];

const PATTERNS = TERMS.map(([pattern, instead]) => ({
  pattern: new RegExp(`\\b(${pattern})\\b`),
  instead,
}));
const ANY = new RegExp(`\\b(${TERMS.map(([pattern]) => pattern).join('|')})\\b`);

/** `FrontDoor`, `front_door` and `front-door` all become `front door`. */
function wordsOf(text: string): string {
  return FIXED_NAMES.reduce((rest, name) => rest.replace(name, ' '), text)
    .replace(/([a-z0-9])([A-Z])/g, '$1 $2')
    .replace(/([A-Z])([A-Z][a-z])/g, '$1 $2')
    .replace(/[_-]/g, ' ')
    .toLowerCase();
}

/** @returns one finding per line and term: `12: "door" (write: API, listener, port)` */
export function findPrivateTerms(text: string): string[] {
  return wordsOf(text)
    .split('\n')
    .flatMap((line, index) =>
      ANY.test(line)
        ? PATTERNS.flatMap(({ pattern, instead }) => {
            const found = pattern.exec(line)?.[0];
            return found === undefined ? [] : [`${index + 1}: "${found}" (write: ${instead})`];
          })
        : [],
    );
}
