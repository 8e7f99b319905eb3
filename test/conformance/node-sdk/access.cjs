// Sends once and receives once, without retries, and reports each result or error.
const { Producer, SimpleConsumer, common, topic, group, AWAIT_MS, run } = require('./sdk.cjs');

const textOf = (error) => (error ? `${error.message}; ${textOf(error.cause)}` : '');

async function send() {
  const producer = new Producer({ ...common, topics: [topic] });
  await producer.startup();
  await producer.send({ topic, body: Buffer.from('sent') });
  return 'ok';
}

async function receive() {
  const consumer = new SimpleConsumer({
    ...common,
    consumerGroup: group,
    subscriptions: new Map([[topic, '*']]),
    awaitDuration: AWAIT_MS,
  });
  await consumer.startup();
  for (;;) if ((await consumer.receive(1, 15_000)).length > 0) return 'ok';
}

run(async () => ({ send: await send().catch(textOf), receive: await receive().catch(textOf) }));
