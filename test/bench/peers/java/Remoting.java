import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.IntConsumer;
import java.util.stream.Stream;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.Message;

/** RocketMQ's remoting client, for Apache RocketMQ and for RaftMQ. */
@SuppressWarnings("deprecation")
public class Remoting extends Load {
  private final DefaultMQProducer producer = new DefaultMQProducer("load");
  private final DefaultMQPullConsumer consumer = new DefaultMQPullConsumer("readers");

  public static void main(String[] args) throws Exception {
    System.setProperty("rocketmq.namesrv.addr", args[0]);
    Remoting load = new Remoting();
    load.producer.setDefaultTopicQueueNums(QUEUES);
    load.producer.setSendMsgTimeout(10_000);
    load.producer.start();
    load.consumer.start();
    load.serve();
  }

  /** Creates the topic with a first send, which is rejected until the replicas are connected. */
  void createTopic(String topic) throws Exception {
    for (int second = 0; send(topic, new byte[1], 1).handle((ok, error) -> error != null).get(); second++) {
      if (second == 90) throw new IllegalStateException("the broker takes no message");
      Thread.sleep(1_000);
    }
  }

  CompletableFuture<?> send(String topic, byte[] body, int count) throws Exception {
    CompletableFuture<?> done = new CompletableFuture<>();
    SendCallback callback = new SendCallback() {
      public void onSuccess(SendResult result) {
        if (result.getSendStatus() == SendStatus.SEND_OK) done.complete(null);
        else onException(new IllegalStateException(result.getSendStatus().name()));
      }

      public void onException(Throwable error) {
        done.completeExceptionally(error);
      }
    };
    List<Message> messages = Stream.generate(() -> new Message(topic, body)).limit(count).toList();
    if (count == 1) producer.send(messages.get(0), callback);
    else producer.send(messages, callback);
    return done;
  }

  AutoCloseable read(String topic, IntConsumer got) throws Exception {
    AtomicBoolean over = new AtomicBoolean();
    for (var queue : consumer.fetchSubscribeMessageQueues(topic)) {
      new Thread(() -> {
        try {
          for (long offset = 0; !over.get(); ) {
            long next = consumer.pull(queue, "*", offset, 512).getNextBeginOffset();
            // Apache RocketMQ builds its ConsumeQueues asynchronously, after it has responded to
            // the sends.
            if (next == offset) Thread.sleep(20);
            got.accept((int) (next - offset));
            offset = next;
          }
        } catch (Exception error) {
          throw new IllegalStateException(error);
        }
      }).start();
    }
    return () -> over.set(true);
  }
}
