import { setTimeout as pause } from 'node:timers/promises';
import { errorText } from '@raftmq/base';
import { Shop } from '../dev/shop.js';
import { type Command } from '../command.js';
import { CLIENT_OPTIONS, clientOptionsOf } from '../connection.js';

const ORDER_INTERVAL_MS = 400;
/** The first orders come at once, so that every page has something to show. */
const FIRST_ORDERS = 60;

/** `raftmq demo`. */
export const demoCommand: Command = {
  positionals: [],
  options: { ...CLIENT_OPTIONS },
  notes: [
    'Creates the topics and consumer groups whose names start with "shop-", and sends a few messages per second until Ctrl-C. "raftmq dev --demo" runs this command on a local cluster.',
  ],
  endsBySignal: true,
  // It runs until it is stopped, so a delay needs no diagnosis.
  measures: true,
  run: async ({ options, output, signal }) => {
    const shop = new Shop(await clientOptionsOf(options));
    try {
      await shop.open();
      for (let order = 0; !signal.aborted; order++) {
        // The shop keeps running through a failover.
        await shop.placeOrder().catch((error) => output.note(`order failed: ${errorText(error)}`));
        if (order === 0) output.data('The demo shop is sending orders to the topic shop-orders.');
        if (order < FIRST_ORDERS) continue;
        // A slow wave, so that the charts are not flat.
        const waitMs = ORDER_INTERVAL_MS * (1 + 0.5 * Math.sin(Date.now() / 20_000));
        await pause(waitMs, undefined, { signal }).catch(() => undefined);
      }
    } finally {
      await shop.close();
    }
    return 0;
  },
};
