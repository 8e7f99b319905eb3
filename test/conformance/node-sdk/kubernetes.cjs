// Sends and consumes until it is killed, and watches the leaders: see test/jobs/kubernetes.
// Each line is "TIME_MS EVENT SUBJECT". With --read, it only consumes.
const { lookup } = require('node:dns/promises');
const {
  argument,
  body,
  receiveUntil,
  sleep,
  startProducer,
  startSimple,
  topic,
} = require('./sdk.cjs');

const print = (event, subject) => console.log(`${Date.now()} ${event} ${subject}`);

async function send() {
  const producer = await startProducer();
  for (let n = 0, run = Date.now(); ; n++, await sleep(250)) {
    const text = `node-${run}-${n}`;
    await producer.send({ topic, body: Buffer.from(text) }).then(
      () => print('sent', text),
      (error) => print('failed', error.message.split('\n')[0]),
    );
  }
}

/** Prints "led" or "leaderless" when that changes for a broker group, as its replicas report it. */
async function watch(host) {
  const isLed = new Map();
  let addresses = [];
  for (; ; await sleep(300)) {
    addresses = await lookup(host, { all: true }).catch(() => addresses);
    const reports = await Promise.all(
      addresses.map(({ address }) =>
        fetch(`http://${address}:5557/membership`, { signal: AbortSignal.timeout(1_000) })
          .then((response) => response.json())
          .catch(() => ({ leaderId: null })),
      ),
    );
    const led = reports.flatMap((one) => (one.leaderId === null ? [] : one.brokerGroup));
    for (const group of new Set([...isLed.keys(), ...led])) {
      if (isLed.get(group) === led.includes(group)) continue;
      isLed.set(group, led.includes(group));
      print(isLed.get(group) ? 'led' : 'leaderless', group);
    }
  }
}

if (!process.argv.includes('--read')) void Promise.all([send(), watch(argument('brokers'))]);
void startSimple().then((consumer) =>
  receiveUntil(
    consumer,
    () => false,
    (view) => print('received', body(view)),
    { timeoutMs: Infinity },
  ),
);
