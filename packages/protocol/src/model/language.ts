/** Client libraries that we know by the header `x-mq-language`. */
export type ClientLanguage =
  'JAVA' | 'CPP' | 'DOTNET' | 'GO' | 'RUST' | 'PYTHON' | 'NODE_JS' | 'RAFTMQ' | 'OTHER';

const byHeader: ReadonlyMap<string, ClientLanguage> = new Map<string, ClientLanguage>([
  ['JAVA', 'JAVA'],
  ['CPP', 'CPP'],
  ['DOTNET', 'DOTNET'],
  ['GO', 'GO'],
  ['RUST', 'RUST'],
  ['PYTHON', 'PYTHON'],
  // The official Node.js client calls itself HTTP.
  ['HTTP', 'NODE_JS'],
  // RaftMQ's own client.
  ['RAFTMQ_NODE', 'RAFTMQ'],
]);

/** Parses the header `x-mq-language`. An unknown or missing value is OTHER. */
export function parseClientLanguage(header: string | null | undefined): ClientLanguage {
  return byHeader.get(header ?? '') ?? 'OTHER';
}
