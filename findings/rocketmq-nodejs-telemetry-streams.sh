#!/bin/sh
# rocketmq-client-nodejs 1.0.8: a client opens a Telemetry stream for each list of addresses that it
# sees in a route, even for the same addresses in another order. It keeps the stream after that list
# has left the route, and reopens it when the server ends it. A server that closes the oldest stream
# beyond a limit therefore starts an endless cycle. The script takes about 40 s.
#
# Seen: "streams at the start: 1; after the order changed: 2; after the first was ended: 2 of 3 opened".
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
const { Producer } = require('rocketmq-client-nodejs');
const load = (name) => require(`rocketmq-client-nodejs/proto/apache/rocketmq/v2/${name}_pb`);
const pb = Object.assign({}, ...['definition', 'service', 'service_grpc'].map(load));
const success = () => new pb.Status().setCode(pb.Code.OK);
const ports = [];
const opened = [];
const countOpen = () => opened.filter((stream) => !stream.writableEnded && !stream.cancelled).length;

function route(topic) {
  const endpoints = new pb.Endpoints().setScheme(pb.AddressScheme.IPV4);
  // With the scheme before the first host, grpc-js accepts the SDK's joined addresses.
  ports.forEach((port, i) => endpoints.addAddresses().setHost(`${i ? '' : 'ipv4:'}127.0.0.1`).setPort(port));
  const broker = new pb.Broker().setName('broker-a').setEndpoints(endpoints);
  const queue = new pb.MessageQueue().setTopic(topic).setPermission(pb.Permission.READ_WRITE).setBroker(broker);
  return new pb.QueryRouteResponse().setStatus(success()).setMessageQueuesList([queue]);
}

function confirm(command) {
  const settings = command.getSettings();
  const wait = settings.getRequestTimeout();
  settings.getPublishing().setMaxBodySize(1024);
  const steps = new pb.ExponentialBackoff().setInitial(wait).setMax(wait).setMultiplier(1);
  return command.setSettings(settings.setBackoffPolicy(new pb.RetryPolicy().setExponentialBackoff(steps)));
}

(async () => {
  const server = new grpc.Server();
  server.addService(pb.MessagingServiceService, {
    queryRoute: ({ request }, respond) => respond(null, route(request.getTopic())),
    heartbeat: (_, respond) => respond(null, new pb.HeartbeatResponse().setStatus(success())),
    telemetry(stream) {
      opened.push(stream);
      stream.on('data', (command) => stream.write(confirm(command)));
    },
  });
  const bind = promisify(server.bindAsync.bind(server));
  while (ports.length < 2) ports.push(await bind('127.0.0.1:0', grpc.ServerCredentials.createInsecure()));
  const logger = { info() {}, warn() {}, error: console.error };
  await new Producer({ endpoints: `127.0.0.1:${ports[0]}`, topics: ['orders'], logger }).startup();
  const atStart = countOpen();
  ports.reverse();
  await sleep(35_000);
  const reordered = countOpen();
  opened[0].end();
  await sleep(3_000);
  console.log(
    `streams at the start: ${atStart}; after the order changed: ${reordered}; ` +
      `after the first was ended: ${countOpen()} of ${opened.length} opened`,
  );
  process.exit([atStart, reordered, countOpen(), opened.length].join() === '1,2,2,3' ? 0 : 1);
})();
EOF
node main.cjs
