import { join } from 'node:path';
import { CHECKOUT } from '../../checkout.js';
import { buildJava, QUICK_JVM } from './maven.js';
import { scenarios } from './scenarios.js';
import { type Sdk } from './sdk.js';

const SOURCE = join(CHECKOUT, 'test', 'conformance', 'java-sdk');
/** Where the SDK writes its log files. */
const WORK = join(CHECKOUT, '.build', 'java-sdk');

/** Compiles the programs if they have changed, and returns their class path. */
export const classPath = (): string => buildJava({ directory: SOURCE });

/** Scenarios whose clients use TLS. The others use plain text on the same port. */
const WITH_TLS = ['normal', 'fifo', 'push'];

/** The official Maven artifact. */
export const javaSdk: Sdk = {
  id: 'java',
  column: 'Java `rocketmq-client-java` 5.2.2',
  scenarios: scenarios.map(({ id }) => id),
  singleAddress: false,
  // A JVM needs several seconds of CPU time to start, which the brokers then lack.
  parallel: 6,
  // After a timeout, a program sends again with a new message id, and the checks see a duplicate.
  // The default of 3 s would therefore make them depend on the speed of the machine.
  scenarioOptions: ['--request-timeout', '30000'],
  tools: ['jdk', 'maven'],
  prepare: () => void classPath(),
  operator: { verify: 'consumed', stack: 'java.lang.Thread.run' },
  program: (scenario) => ({
    command: 'java',
    args: [
      '-Xmx192m',
      ...QUICK_JVM,
      `-Duser.home=${WORK}`,
      '-cp',
      classPath(),
      `${scenario[0]!.toUpperCase()}${scenario.slice(1)}`,
      ...(WITH_TLS.includes(scenario) ? ['--tls'] : []),
    ],
  }),
};
