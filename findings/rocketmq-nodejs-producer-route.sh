#!/bin/sh
# rocketmq-client-nodejs 1.0.8: a producer queries the route of its topic every 30 s, but keeps
# sending to the brokers of the route that it had at its first send. Only a new producer uses a
# changed route. The script runs two minimal gRPC servers, and takes about 40 s.
#
# Seen: "first send: old; after the refresh: old; new producer: new".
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
const proto = (name) => require(`rocketmq-client-nodejs/proto/apache/rocketmq/v2/${name}_pb`);
const pb = { ...proto('definition'), ...proto('service'), ...proto('service_grpc') };
const ok = (Response) => new Response().setStatus(new pb.Status().setCode(pb.Code.OK));
const ports = {};
let routed = 'old';
let receiver;
let queries = 0;

async function serve(name) {
  const server = new grpc.Server();
  server.addService(pb.MessagingServiceService, {
    queryRoute({ request }, respond) {
      queries++;
      const endpoints = new pb.Endpoints().setScheme(pb.AddressScheme.IPV4);
      endpoints.addAddresses().setHost('127.0.0.1').setPort(ports[routed]);
      const response = ok(pb.QueryRouteResponse);
      response.addMessageQueues()
        .setTopic(request.getTopic())
        .setPermission(pb.Permission.READ_WRITE)
        .setAcceptMessageTypesList([pb.MessageType.NORMAL])
        .setBroker(new pb.Broker().setName(routed).setEndpoints(endpoints));
      respond(null, response);
    },
    telemetry: (stream) => stream.on('data', (command) => {
      const settings = command.getSettings();
      const delay = settings.getRequestTimeout();
      const backoff = new pb.ExponentialBackoff().setInitial(delay).setMax(delay).setMultiplier(1);
      settings.setBackoffPolicy(new pb.RetryPolicy().setMaxAttempts(3).setExponentialBackoff(backoff));
      settings.getPublishing().setMaxBodySize(1024);
      stream.write(command);
    }),
    heartbeat: (_, respond) => respond(null, ok(pb.HeartbeatResponse)),
    sendMessage(_, respond) {
      receiver = name;
      respond(null, ok(pb.SendMessageResponse).setEntriesList([ok(pb.SendResultEntry)]));
    },
  });
  const bind = promisify(server.bindAsync.bind(server));
  ports[name] = await bind('127.0.0.1:0', grpc.ServerCredentials.createInsecure());
}

async function startProducer() {
  const logger = { info() {}, warn() {}, error: console.error };
  const producer = new Producer({ endpoints: `127.0.0.1:${ports.old}`, topics: ['orders'], logger });
  await producer.startup();
  return () => producer.send({ topic: 'orders', body: Buffer.from('body') }).then(() => receiver);
}

(async () => {
  await Promise.all(['old', 'new'].map(serve));
  const send = await startProducer();
  const first = await send();
  routed = 'new';
  queries = 0;
  await sleep(35_000);
  const refreshed = await send();
  if (queries === 0) throw new Error('the producer did not query the route again');
  const fresh = await (await startProducer())();
  console.log(`first send: ${first}; after the refresh: ${refreshed}; new producer: ${fresh}`);
  process.exit(`${first} ${refreshed} ${fresh}` === 'old old new' ? 0 : 1);
})();
EOF
node main.cjs
