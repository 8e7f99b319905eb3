#!/bin/sh
# rocketmq-client-nodejs 1.0.8: a push consumer identifies an assigned queue by its topic, broker
# name and ID. If an assignment gives the broker another address, the consumer keeps polling the old
# one. It moves only if the broker's name changes too. The script takes about 30 s.
#
# Seen: "at the start: old; with a new address: old; with a new name too: new".
# Exits with code 1 when that has changed.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm init -y > /dev/null
npm install --no-audit --no-fund --loglevel=error rocketmq-client-nodejs@1.0.8 @grpc/grpc-js@1.14.7 > /dev/null
cat > main.cjs <<'EOF'
const { setTimeout: sleep } = require('node:timers/promises');
const { promisify } = require('node:util');
const grpc = require('@grpc/grpc-js');
const { PushConsumer } = require('rocketmq-client-nodejs');
const proto = (name) => require(`rocketmq-client-nodejs/proto/apache/rocketmq/v2/${name}_pb`);
const pb = { ...proto('definition'), ...proto('service'), ...proto('service_grpc') };
const ok = (Response) => new Response().setStatus(new pb.Status().setCode(pb.Code.OK));
const ports = {};
let assigned = { name: 'broker', server: 'old' };
let polled;

function queueOf(topic) {
  const endpoints = new pb.Endpoints().setScheme(pb.AddressScheme.IPV4);
  endpoints.addAddresses().setHost('127.0.0.1').setPort(ports[assigned.server]);
  const broker = new pb.Broker().setName(assigned.name).setEndpoints(endpoints);
  return new pb.MessageQueue().setTopic(topic).setPermission(pb.Permission.READ_WRITE).setBroker(broker);
}

const handlersOf = (server) => ({
  queryRoute: ({ request }, respond) =>
    respond(null, ok(pb.QueryRouteResponse).setMessageQueuesList([queueOf(request.getTopic())])),
  queryAssignment({ request }, respond) {
    const assignment = new pb.Assignment().setMessageQueue(queueOf(request.getTopic()));
    respond(null, ok(pb.QueryAssignmentResponse).setAssignmentsList([assignment]));
  },
  telemetry: (stream) => stream.on('data', (command) => {
    const settings = command.getSettings();
    const time = settings.getRequestTimeout();
    settings.getSubscription().setReceiveBatchSize(1).setLongPollingTimeout(time);
    const backoff = new pb.ExponentialBackoff().setInitial(time).setMax(time).setMultiplier(1);
    settings.setBackoffPolicy(new pb.RetryPolicy().setMaxAttempts(3).setExponentialBackoff(backoff));
    stream.write(command);
  }),
  heartbeat: (_, respond) => respond(null, ok(pb.HeartbeatResponse)),
  async receiveMessage(stream) {
    polled = server;
    await sleep(200);
    stream.write(ok(pb.ReceiveMessageResponse));
    stream.end();
  },
});

(async () => {
  for (const name of ['old', 'new']) {
    const server = new grpc.Server();
    server.addService(pb.MessagingServiceService, handlersOf(name));
    ports[name] = await promisify(server.bindAsync.bind(server))('127.0.0.1:0', grpc.ServerCredentials.createInsecure());
  }
  await new PushConsumer({
    endpoints: `127.0.0.1:${ports.old}`,
    consumerGroup: 'billing',
    subscriptions: new Map([['orders', '*']]),
    messageListener: { consume() {} },
    logger: { info() {}, warn() {}, error: console.error },
  }).startup();
  const seen = [];
  for (const change of [{}, { server: 'new' }, { name: 'renamed' }]) {
    assigned = { ...assigned, ...change };
    await sleep(9_000);
    seen.push(polled);
  }
  console.log(`at the start: ${seen[0]}; with a new address: ${seen[1]}; with a new name too: ${seen[2]}`);
  process.exit(seen.join() === 'old,old,new' ? 0 : 1);
})();
EOF
node main.cjs
