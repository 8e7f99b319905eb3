import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.message.MessageView;

/**
 * A push consumer of the v5 SDK, with default settings, whose listener fails each message three times.
 * A turn sends a backlog while the listener waits, and measures the time until all of it has succeeded.
 * Arguments: the endpoint; the consumer group, which must exist.
 */
public class Recovery extends Grpc {
  private static final int FAILURES = 3;
  /** The size of the backlog for each second of a turn. */
  private static final int BACKLOG_PER_SECOND = 500;
  private static final int RECOVERY_SECONDS_MAX = 300;

  /** The messages of one turn. */
  private static final class Backlog {
    /** By message key. A late duplicate from an earlier turn has a lower key, and is ignored. */
    final Map<Long, Integer> calls = new ConcurrentHashMap<>();
    final CompletableFuture<Sends> started = new CompletableFuture<>();
    final CountDownLatch open;
    final long firstOrder;

    Backlog(long firstOrder, int count) {
      this.firstOrder = firstOrder;
      open = new CountDownLatch(count);
    }
  }

  private final String group;
  private volatile Backlog backlog;

  Recovery(String address, String group) {
    super(address);
    this.group = group;
  }

  public static void main(String[] args) throws Exception {
    new Recovery(args[0], args[1]).serve();
  }

  void createTopics() throws Exception {
    super.createTopics();
    provider.newPushConsumerBuilder().setClientConfiguration(configuration).setConsumerGroup(group)
        .setSubscriptionExpressions(Map.of(topics.get(0), FilterExpression.SUB_ALL))
        .setMessageListener(this::consume).build();
  }

  private ConsumeResult consume(MessageView message) {
    Backlog own = backlog;
    // The message that created the topic has no such key.
    long order = message.getKeys().stream().filter(key -> key.startsWith(KEY_PREFIX))
        .mapToLong(key -> Long.parseLong(key.substring(KEY_PREFIX.length()))).findAny().orElse(-1);
    if (own == null || order < own.firstOrder) return ConsumeResult.SUCCESS;
    Sends results = own.started.join();
    int call = own.calls.merge(order, 1, Integer::sum);
    if (call <= FAILURES) return ConsumeResult.FAILURE;
    if (call == FAILURES + 1) {
      results.record(results.startNs, null);
      own.open.countDown();
    }
    return ConsumeResult.SUCCESS;
  }

  void timeSends(int durationMs, int ignored, int size, int batch, int concurrency, int rate) throws Exception {
    int count = BACKLOG_PER_SECOND * durationMs / 1_000;
    Backlog own = backlog = new Backlog(orders, count);
    List<byte[]> bodies = List.of(randomBody(size));
    Semaphore places = new Semaphore(concurrency);
    CompletableFuture<?>[] sent = new CompletableFuture<?>[count];
    for (int i = 0; i < count; i++) {
      places.acquire();
      sent[i] = send(topics.get(0), bodies).whenComplete((receipt, error) -> places.release());
    }
    CompletableFuture.allOf(sent).get();
    own.started.complete(new Sends());
    if (!own.open.await(RECOVERY_SECONDS_MAX, TimeUnit.SECONDS))
      throw new IllegalStateException(own.open.getCount() + " messages have not succeeded");
    own.started.get().print(1);
  }
}
