import { formatHostPort, tryParseHostPort } from '@raftmq/base';
import { rocketMqSettings, type Broker, type brokerSettings } from '@raftmq/broker';
import { runBroker, sizeThreadPool } from '@raftmq/broker/main';
import { translateBrokerConf, type BrokerConf } from './broker-conf.js';
import { refuseAll } from './entries.js';
import { type Hosting, type Server, type Sources } from './server.js';

const POLL_MS = 20;
/**
 * How long "boot success" waits for other nodes. A script may wait for the line before it starts
 * the nodes that this broker needs, so the line is printed in any case.
 */
const MAX_BOOT_WAIT_MS = { usual: 10_000, forLeader: 2_000 };

/** @throws MqError CONFIG_INVALID */
export function configure(sources: Sources): Server<typeof brokerSettings> {
  sizeThreadPool(1);
  const conf = translateBrokerConf(sources);
  const { settings, given, adminPassword } = conf;
  const { brokerId, brokerRole, remotingPort: listenPort, raftPort: haListenPort } = settings;
  return {
    ...conf,
    shown: { ...rocketMqSettings(settings), brokerId, brokerRole, listenPort, haListenPort },
    check: () => refuseAll(conf.obstacles),
    run: (hosting) => {
      const spec = { settings, anyMetricsPort: !given.has('metricsPort') };
      const onListening = bootWatch(conf, sources.hasProxy, hosting);
      const { copyLog, onDrain, stopNow } = hosting;
      const hooks = { copyLog, onDrain, stopNow, adminPassword, onListening };
      return runBroker(spec, hosting.signalled, hooks);
    },
  };
}

/** Prints RocketMQ's "boot success" line once. */
function bootWatch(
  { settings }: BrokerConf,
  hasProxy: boolean,
  { announce, signalled }: Hosting,
): (broker: Broker) => void {
  const { brokerGroup, brokerRole, namesrvAddr, peers, remotingPort } = settings;
  const needsOthers = peers.length > 1 || brokerRole === 'SLAVE' || settings.join;
  let timer: NodeJS.Timeout | undefined;
  let isDone = false;
  void signalled.then(() => (isDone = true));
  return (broker) => {
    clearInterval(timer);
    let sinceMs = performance.now();
    timer = setInterval(() => {
      if (isDone) return clearInterval(timer);
      const serves = broker.isReady && (namesrvAddr.length === 0 || broker.isRegistered);
      const { role, writable, leaderId } = broker.role;
      // Applying a long log after a restart needs no other node.
      if (!needsOthers && role === 'leader' && !writable) sinceMs = performance.now();
      const waitMs = MAX_BOOT_WAIT_MS[needsOthers && leaderId === null ? 'forLeader' : 'usual'];
      if (!serves && performance.now() < sinceMs + waitMs) return;
      isDone = true;
      const address = formatHostPort(tryParseHostPort(broker.grpcAddress)!.host, remotingPort);
      const names = namesrvAddr.length === 0 ? '' : ` and name server is ${namesrvAddr.join(';')}`;
      announce(`The broker[${brokerGroup}, ${address}] boot success. serializeType=JSON${names}`);
      if (hasProxy) announce(`${new Date().toString()} rocketmq-proxy startup successfully`);
      if (namesrvAddr.length > 0 && !broker.isRegistered)
        announce(
          `The broker is not registered at a NameServer yet, so it serves no remoting client. Unless its log says that it waits to join its broker group, check that mqnamesrv runs at ${namesrvAddr.join(';')}`,
        );
    }, POLL_MS);
  };
}
