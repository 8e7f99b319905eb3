// Sends bodies above this SDK's frame limit: a random one, one that compresses, and a transaction.
const { randomBytes } = require('node:crypto');
const sdk = require('./sdk.cjs');

sdk.run(async () => {
  const { topic } = sdk;
  const text = Buffer.alloc(5 * 1024 * 1024, 'x');
  const checker = { check: async () => sdk.TransactionResolution.ROLLBACK };
  const producer = await sdk.startProducer({ checker, requestTimeout: 30_000 });
  for (const body of [randomBytes(text.length), text]) await producer.send({ topic, body });
  const transaction = await producer
    .send({ topic, body: text }, producer.beginTransaction())
    .catch((error) => error.message);
  const equal = [];
  await sdk.receiveUntil(
    await sdk.startSimple({ requestTimeout: 30_000 }),
    () => equal.length > 0,
    (view) => equal.push(text.equals(view.body)),
  );
  return { equal, transaction };
});
