// Sends at a fixed rate until standard input closes. Only the SDK retries a send.
const { Producer, common, sleep, argument, topic, run } = require('./sdk.cjs');

const rate = Number(argument('rate', '100'));
const ordered = `${topic}-ordered`;

run(async () => {
  const producer = new Producer({ ...common, topics: [topic, ordered] });
  await producer.startup();
  process.stdin.resume();
  const startMs = Date.now();
  let next = 0;
  const send = async () => {
    while (!process.stdin.readableEnded) {
      const n = ++next;
      await sleep(Math.max(0, startMs + (n * 1000) / rate - Date.now()));
      const place = n % 10 === 0 ? { topic: ordered, messageGroup: String(n % 1000) } : { topic };
      const beganMs = Date.now();
      await producer.send({ ...place, body: Buffer.from(`node ${n}`.padEnd(256)) }).then(
        () => console.log(`ok ${n} ${Date.now() - beganMs}`),
        (error) => console.log(`failed ${n} ${error.message}`),
      );
    }
  };
  await Promise.all(Array.from({ length: rate / 5 + 1 }, send));
  return {};
});
