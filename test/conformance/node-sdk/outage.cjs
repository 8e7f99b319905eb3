// Fails the first --failures attempts of each message, until it is killed. With --simple, it uses a SimpleConsumer.
const { argument, receiveUntil, run, startPush, startSimple } = require('./sdk.cjs');

const succeeds = (view) => view.deliveryAttempt > Number(argument('failures', '0'));

run(async () => {
  if (process.argv.includes('--simple'))
    await receiveUntil(await startSimple(), () => false, succeeds);
  else await startPush(succeeds);
  await new Promise(() => {});
});
