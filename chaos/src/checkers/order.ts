import { type Send, type Stored } from '../history/events.js';
import { type Evidence } from './evidence.js';

/** Checks that each queue has no gaps and that its order agrees with the times of the sends. */
export function checkQueues(evidence: Evidence): void {
  const places = [...evidence.messageHistories.values()].flatMap(
    (messageHistory) => messageHistory.places,
  );
  for (const [name, queue] of grouped(places, ({ workload, queue }) => `${workload}/${queue}`)) {
    queue.sort((a, b) => a.offset - b.offset);
    let before: Stored | undefined;
    for (const place of queue) {
      const expected = (before?.offset ?? -1) + 1;
      if (place.offset < expected)
        evidence.find(
          'moved',
          null,
          `${name} has both ${before!.id} and ${place.id} at offset ${place.offset}`,
        );
      if (place.offset > expected)
        evidence.find(
          'moved',
          null,
          `${name} has no messages at offsets ${expected} to ${place.offset - 1}`,
        );
      before = place;
    }
    const sends = queue
      .map(({ id }) => evidence.messageHistories.get(id)!)
      .flatMap(({ send, places }) =>
        send === null || send.dueMs !== undefined || places.length > 1 ? [] : [send],
      );
    checkSequence(evidence, sends, `is stored in ${name}`);
  }
}

/** Checks FIFO order: a message group is first consumed in the order of the sends. */
export function checkMessageGroups(evidence: Evidence): void {
  const sends = evidence.deliveries.flatMap((delivery) => {
    const { send, deliveries } = evidence.messageHistories.get(delivery.id)!;
    const first = deliveries.find(({ failed }) => failed !== true);
    return send?.messageGroup !== undefined && first === delivery ? [send] : [];
  });
  for (const group of grouped(sends, (send) => send.messageGroup!).values())
    checkSequence(evidence, group, 'was delivered');
}

/** A send without a response may take effect at any later time. */
function checkSequence(evidence: Evidence, sends: readonly Send[], description: string): void {
  let latest: Send | undefined;
  for (const send of sends) {
    if (latest !== undefined && send.outcome === 'ok' && send.toMs < latest.fromMs)
      evidence.find(
        'reordered',
        send.toMs,
        `${latest.id} ${description} before ${send.id}`,
        !evidence.isGuaranteed(send),
      );
    if (latest === undefined || send.fromMs > latest.fromMs) latest = send;
  }
}

function grouped<T>(items: readonly T[], keyOf: (item: T) => string): Map<string, T[]> {
  const groups = new Map<string, T[]>();
  for (const item of items) {
    const key = keyOf(item);
    if (!groups.has(key)) groups.set(key, []);
    groups.get(key)!.push(item);
  }
  return groups;
}
