/* The order services of `examples/` that need Java, Go or Python. */
import { testLaneGuide } from '../examples/lane-guide.js';
import { testOrderService } from '../examples/order-service.js';
import { testWith } from '../with-tools.js';

const MAVEN = { build: ['mvn -q package'], run: 'java -jar target/order-service.jar' };
const JAVA_PAGES = ['start/java.md', 'zh/start/java.md'];

testWith('jdk', 'maven')('the order service with the remoting client survives a leader kill', () =>
  testOrderService({
    directory: 'examples/java-remoting',
    pages: JAVA_PAGES,
    first: {
      command: 'java -cp target/order-service.jar example.FirstMessages',
      output: 'SEND_OK\nSEND_OK\n',
    },
    ...MAVEN,
  }),
);

testWith('jdk', 'maven')('the order service with the Java v5 SDK survives a leader kill', () =>
  testOrderService({ directory: 'examples/java-v5', pages: JAVA_PAGES, ...MAVEN }),
);

testWith('jdk', 'maven')('the order service with Spring Boot survives a leader kill', () =>
  testOrderService({
    directory: 'examples/spring-boot',
    pages: ['start/spring-boot.md', 'zh/start/spring-boot.md'],
    ...MAVEN,
  }),
);

testWith('jdk', 'maven')('the order service with Spring Boot runs as a canary', testLaneGuide);

testWith('go')('the order service in Go survives a leader kill', () =>
  testOrderService({
    directory: 'examples/go',
    pages: ['start/go.md'],
    build: ['go build'],
    run: './order-service',
    checksResumeLate: true,
  }),
);

testWith('python')('the order service in Python survives a leader kill', () =>
  testOrderService({
    directory: 'examples/python',
    pages: ['start/python.md'],
    build: ['python3 -m venv .venv', '.venv/bin/pip install -q -r requirements.txt'],
    run: '.venv/bin/python order_service.py',
    checksResumeLate: true,
  }),
);
