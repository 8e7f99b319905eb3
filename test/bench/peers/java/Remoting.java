import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.function.IntConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.Message;

/**
 * RocketMQ's remoting client, for Apache RocketMQ and for RaftMQ. Arguments: the NameServer;
 * `callbacks` for asynchronous sends or `threads` for synchronous sends; the messages per pull.
 */
@SuppressWarnings("deprecation")
public class Remoting extends Load {
  /** With more topics, each has one queue. */
  private static final int MULTI_QUEUE_TOPICS_MAX = 8;
  private final DefaultMQProducer producer = new DefaultMQProducer("load");
  private final DefaultMQPullConsumer consumer = new DefaultMQPullConsumer("readers");
  private boolean usesThreads;
  private int pullBatch;

  public static void main(String[] args) throws Exception {
    System.setProperty("rocketmq.namesrv.addr", args[0]);
    // As RocketMQ's own benchmark programs do.
    System.setProperty("rocketmq.serialize.type", "ROCKETMQ");
    Remoting load = new Remoting();
    load.usesThreads = args[1].equals("threads");
    load.pullBatch = Integer.parseInt(args[2]);
    load.producer.setSendMsgTimeout(10_000);
    load.producer.start();
    load.consumer.start();
    load.serve();
  }

  /** Creates each topic with a first send, which is rejected until the replicas are connected. */
  void createTopics() throws Exception {
    producer.setDefaultTopicQueueNums(topics.size() <= MULTI_QUEUE_TOPICS_MAX ? QUEUES : 1);
    for (String topic : topics) {
      for (int second = 0; send(topic, List.of(new byte[1])).handle((ok, error) -> error != null).get(); second++) {
        if (second == 90) throw new IllegalStateException("the broker takes no message");
        Thread.sleep(1_000);
      }
    }
  }

  /** With threads, each sends one message after another, as in RocketMQ's `Producer` benchmark. */
  void timeSends(int durationMs, int count, int size, int batch, int concurrency, int rate) throws Exception {
    if (!usesThreads) {
      super.timeSends(durationMs, count, size, batch, concurrency, rate);
      return;
    }
    if (count != 0 || batch != 1 || rate != 0) throw new IllegalArgumentException("threads send single messages without a limit");
    byte[] body = randomBody(size);
    Sends sends = new Sends();
    Step send = () -> {
      long startNs = System.nanoTime();
      try {
        sends.record(startNs, failureOf(producer.send(new Message(topics.get(0), body))));
      } catch (Exception error) {
        sends.record(startNs, error);
      }
    };
    try (AutoCloseable threads = repeat(Collections.nCopies(concurrency, send))) {
      Thread.sleep(durationMs);
    }
    sends.print(1);
  }

  private static Throwable failureOf(SendResult result) {
    return result.getSendStatus() == SendStatus.SEND_OK ? null : new IllegalStateException(result.getSendStatus().name());
  }

  CompletableFuture<?> send(String topic, List<byte[]> bodies) throws Exception {
    CompletableFuture<?> done = new CompletableFuture<>();
    SendCallback callback = new SendCallback() {
      public void onSuccess(SendResult result) {
        Throwable failure = failureOf(result);
        if (failure == null) done.complete(null);
        else onException(failure);
      }

      public void onException(Throwable error) {
        done.completeExceptionally(error);
      }
    };
    List<Message> messages = bodies.stream().map(body -> new Message(topic, body)).toList();
    if (messages.size() == 1) producer.send(messages.get(0), callback);
    else producer.send(messages, callback);
    return done;
  }

  AutoCloseable read(String topic, String group, IntConsumer got) throws Exception {
    List<Step> pulls = new ArrayList<>();
    for (var queue : consumer.fetchSubscribeMessageQueues(topic)) {
      long[] offset = {0};
      pulls.add(() -> {
        long next = consumer.pull(queue, "*", offset[0], pullBatch).getNextBeginOffset();
        // Apache RocketMQ builds its ConsumeQueues asynchronously, after it has responded to the sends.
        if (next == offset[0]) Thread.sleep(20);
        got.accept((int) (next - offset[0]));
        offset[0] = next;
      });
    }
    return repeat(pulls);
  }
}
