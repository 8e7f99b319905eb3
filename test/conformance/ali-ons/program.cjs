/*
 * One scenario with `ali-ons`, a third-party remoting client.
 * Usage: `node program.cjs SCENARIO NAMESERVER`. The topic and the groups have the scenario's name.
 */
const { EventEmitter, once } = require('node:events');
const { Consumer, Message, Producer } = require('ali-ons');

const [name, nameSrv] = process.argv.slice(2);
/** The client requires this. With `nameSrv`, it has no reason to look up its NameServers. */
const httpclient = { request: () => Promise.reject(new Error('unexpected HTTP request')) };
const deliveries = [];
const events = new EventEmitter();

async function send(messages) {
  const producer = new Producer({
    nameSrv,
    httpclient,
    producerGroup: name,
    sendMsgTimeout: 30_000,
  });
  for (const [body, tag] of messages) {
    const message = new Message(name, tag, body);
    message.keys = [`key-${body}`];
    message.properties.kind = tag;
    const { sendStatus } = await producer.send(message);
    if (sendStatus !== 'SEND_OK')
      throw new Error(`the send of ${body} has the status ${sendStatus}`);
  }
}

/** The first delivery of the body `fails` is not consumed. */
function consume(filter) {
  const consumeFromWhere = 'CONSUME_FROM_FIRST_OFFSET';
  const consumer = new Consumer({ nameSrv, httpclient, consumerGroup: name, consumeFromWhere });
  consumer.on('error', console.error);
  consumer.subscribe(name, filter, async ({ body, tags, keys, reconsumeTimes }) => {
    deliveries.push({ body: String(body), tags, keys, reconsumeTimes });
    console.error(deliveries.at(-1));
    events.emit('delivery');
    return String(body) === 'fails' && reconsumeTimes === 0 ? Consumer.ACTION_RETRY : undefined;
  });
}

async function delivered(count) {
  while (deliveries.length < count) await once(events, 'delivery');
}

async function filtered(filter) {
  await send([
    ['other', 'open'],
    ['first', 'paid'],
    ['fails', 'paid'],
  ]);
  consume(filter);
  await delivered(3);
}

const SCENARIOS = {
  tags: () => filtered('paid'),
  sql: () => filtered({ expressionType: 'SQL92', subString: "kind = 'paid'" }),
  /** The test resets the offsets at the mark, while the consumer runs. */
  async reset() {
    await send(['a', 'b', 'c', 'd'].map((body) => [body, 'paid']));
    consume('*');
    await delivered(4);
    console.log(JSON.stringify({ mark: 'middle' }));
    await delivered(8);
  },
};

void SCENARIOS[name]().then(() => {
  process.stdout.write(`${JSON.stringify({ deliveries })}\n`, () => process.exit(0));
});
