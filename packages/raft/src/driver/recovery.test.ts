import { expect, it, jest } from '@jest/globals';
import { Group, type Member } from './testing/group.js';

it('keeps the log unverified until the entry that records the loss is durable', async () => {
  const store = { logUnverified: true, markLogVerified: jest.fn(async () => undefined) };
  const group = new Group(1, {}, { term: 1, votedFor: null }, [], [store]);
  const [{ log, driver }] = group.members as [Member];
  log.disk.open = false;
  await group.start();
  await group.until(() => {
    if (log.lastIndex === 0) log.disk.finish();
    return log.lastIndex === 1;
  });
  expect(driver.status().role).toBe('leader');
  expect(store.markLogVerified).not.toHaveBeenCalled();
  log.disk.open = true;
  log.disk.finish();
  await group.pass(100);
  expect(store.markLogVerified).toHaveBeenCalledTimes(1);
});
