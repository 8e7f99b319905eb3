import pMap from 'p-map';

/** Runs `work` for every item. Throws the first error, but only when nothing is running anymore. */
export async function each<T>(
  items: Iterable<T>,
  work: (item: T) => Promise<unknown>,
  concurrency = 8,
): Promise<void> {
  const errors: unknown[] = [];
  const attempt = async (item: T): Promise<unknown> => work(item);
  await pMap(items, (item) => attempt(item).catch((error) => errors.push(error)), { concurrency });
  if (errors.length > 0) throw errors[0];
}
