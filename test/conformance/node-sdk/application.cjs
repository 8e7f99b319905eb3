// Clients of the SDK with default settings. test/soak/client-events/application.ts has the commands.
const { createInterface } = require('node:readline');
const { setTimeout: pause } = require('node:timers/promises');
const sdk = require('rocketmq-client-nodejs');

const COMMIT = 1;
const { ACCESS_KEY: accessKey, SECRET_KEY: accessSecret, ENDPOINTS_NAME: endpoints } = process.env;
const common = { endpoints, sessionCredentials: { accessKey, accessSecret } };
const producers = new Map();

const report = (...words) => console.log(words.join(' ').replaceAll('\n', ' '));

async function poll(group, consumer) {
  for (;;) {
    try {
      const views = await consumer.receive(32, 10_000);
      for (const view of views) report('received', group, view.body);
      for (const view of views) await consumer.ack(view);
    } catch (error) {
      report('error', group, error);
      await pause(100);
    }
  }
}

const COMMANDS = {
  async password(password) {
    common.sessionCredentials.accessSecret = password;
  },

  async producer(topic) {
    const checker = { check: async () => COMMIT };
    producers.set(topic, new sdk.Producer({ ...common, topics: [topic], checker }));
    await producers.get(topic).startup();
  },

  async send(topic, kind, body, key) {
    const producer = producers.get(topic);
    const message = { topic, body: Buffer.from(body) };
    if (kind === 'ordered') message.messageGroup = key;
    if (kind === 'delayed') message.delay = 5_000;
    const transaction = kind === 'transactional' ? producer.beginTransaction() : undefined;
    await producer.send(message, transaction);
    await transaction?.commit();
  },

  async consumer(group, mode, ...topics) {
    const subscriptions = new Map(topics.map((topic) => [topic, '*']));
    const options = { ...common, consumerGroup: group, subscriptions };
    const consume = async (view) => {
      report('received', group, view.body);
      return sdk.ConsumeResult.SUCCESS;
    };
    const consumer =
      mode === 'simple'
        ? new sdk.SimpleConsumer({ ...options, awaitDuration: 1_000 })
        : new sdk.PushConsumer({ ...options, messageListener: { consume } });
    await consumer.startup();
    if (mode === 'simple') void poll(group, consumer);
  },
};

createInterface({ input: process.stdin })
  .on('line', (line) => {
    const [call, command, ...rest] = line.split(' ');
    COMMANDS[command](...rest).then(
      () => report('ok', call),
      (error) => report('failed', call, error),
    );
  })
  .on('close', () => process.exit());
