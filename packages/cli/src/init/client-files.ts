/* The settings for Java applications. `test/jobs/secured-clients.test.ts` connects with them. */
import { type Files } from './host-files.js';
import { type Layout, serviceAddresses } from './layout.js';

export const CLIENTS_DIRECTORY = 'clients';

/** They contain no secret, and expect `ca.crt` in the application's working directory. */
export function clientFiles(layout: Layout): Files {
  const namesrv = serviceAddresses(layout, 'namesrv').join(';');
  return {
    [`${CLIENTS_DIRECTORY}/java.options`]: javaOptions(namesrv),
    [`${CLIENTS_DIRECTORY}/application.properties`]: springProperties(namesrv),
  };
}

function javaOptions(namesrv: string): string {
  return `# For the Java remoting client, also under Spring Boot: java @java.options -jar app.jar
-Drocketmq.namesrv.addr=${namesrv}
-Dtls.enable=true
-Dtls.test.mode.enable=false
-Dtls.client.authServer=true
-Dtls.client.trustCertPath=ca.crt
`;
}

function springProperties(namesrv: string): string {
  const sections = ['producer', 'consumer', 'pull-consumer'].map(
    (client) => `rocketmq.${client}.tls-enable=true
rocketmq.${client}.access-key=\${RAFTMQ_USER}
rocketmq.${client}.secret-key=\${RAFTMQ_PASSWORD}
`,
  );
  return `# For rocketmq-spring. Set RAFTMQ_USER and RAFTMQ_PASSWORD in the environment, and start Java with @java.options.
# Every listener needs this attribute too. Without it, the listener receives nothing and prints no error:
#   @RocketMQMessageListener(..., tlsEnable = "\${rocketmq.consumer.tls-enable:false}")
rocketmq.name-server=${namesrv}

${sections.join('\n')}`;
}
