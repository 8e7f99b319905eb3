import { createPrng } from '@raftmq/base';

const START_MS = Date.UTC(2026, 0, 1);
const PRODUCTS = 20_000;

/**
 * The same JSON documents of about 1 KiB on every call. As in real events, field names and states
 * repeat, some words and products are more frequent than others, and ids are random.
 */
export function orderEvents(count: number): string[] {
  const random = createPrng(1);
  const list = <T>(length: number, item: () => T): T[] => Array.from({ length }, item);
  const popular = <T>(values: readonly T[]): T =>
    values[Math.floor(values.length ** random.next()) - 1]!;
  const hex = (digits: number): string =>
    list(digits / 4, () => random.integer(0, 0xffff).toString(16).padStart(4, '0')).join('');
  const uuid = (): string => [8, 4, 4, 4, 12].map(hex).join('-');
  const letters = [...'aaabcddeeeefghhiiikllmnnooprrssttuvwy'];
  const words = list(10_000, () => list(random.integer(3, 9), () => random.pick(letters)).join(''));
  const text = (length: number): string => list(length, () => popular(words)).join(' ');
  const products = list(PRODUCTS, () => ({
    sku: `P${random.integer(1_000_000, 9_999_999)}`,
    title: text(4),
    priceCents: random.integer(99, 30_000),
  }));
  let nowMs = START_MS;
  return list(count, () =>
    JSON.stringify({
      id: uuid(),
      type: random.pick(['order.created', 'order.paid', 'order.shipped', 'order.delivered']),
      time: new Date((nowMs += random.integer(0, 20))).toISOString(),
      traceparent: `00-${hex(32)}-${hex(16)}-01`,
      orderId: uuid(),
      channel: random.pick(['web', 'android', 'ios']),
      customer: {
        id: random.integer(1, 50_000_000),
        name: text(2),
        email: `${random.pick(words)}${random.integer(1, 999)}@example.com`,
        phone: `+1555${random.integer(1_000_000, 9_999_999)}`,
      },
      shippingAddress: {
        street: `${random.integer(1, 400)} ${text(2)}`,
        city: text(1),
        postalCode: String(random.integer(10_000, 99_999)),
        country: random.pick(['CN', 'DE', 'IN', 'US']),
      },
      items: list(random.integer(1, 7), () => ({
        ...popular(products),
        quantity: random.integer(1, 3),
      })),
      payment: {
        method: random.pick(['card', 'wallet', 'invoice']),
        reference: hex(20),
        amountCents: random.integer(99, 200_000),
      },
      note: text(random.integer(0, 20)),
    }),
  );
}
