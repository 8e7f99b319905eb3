import com.rabbitmq.client.Address;
import com.rabbitmq.client.AlreadyClosedException;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.MessageProperties;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.function.IntConsumer;

/** A quorum queue, led by the node that the client is connected to, with publisher confirms. */
public class Rabbit extends Load {
  private static final int ACK_BATCH = 32;
  private final Connection connection;
  private final Channel sending;
  /** By the number of their last message. */
  private final ConcurrentSkipListMap<Long, CompletableFuture<?>> open = new ConcurrentSkipListMap<>();

  Rabbit(String address) throws Exception {
    connection = new ConnectionFactory().newConnection(Address.parseAddresses(address));
    sending = connection.createChannel();
    sending.confirmSelect();
    sending.addConfirmListener((number, several) -> {
      for (Long last : open.subMap(several ? 0 : number, number + 1).keySet()) open.remove(last).complete(null);
    }, (number, several) -> {
      throw new IllegalStateException("a message was refused");
    });
  }

  public static void main(String[] args) throws Exception {
    new Rabbit(args[0]).serve();
  }

  void createTopics() throws Exception {
    for (String topic : topics)
      sending.queueDeclare(topic, true, false, false, Map.of("x-queue-type", "quorum", "x-quorum-initial-group-size", 3));
  }

  CompletableFuture<?> send(String topic, List<byte[]> bodies) throws Exception {
    CompletableFuture<?> done = new CompletableFuture<>();
    open.put(sending.getNextPublishSeqNo() + bodies.size() - 1, done);
    for (byte[] body : bodies) sending.basicPublish("", topic, MessageProperties.MINIMAL_PERSISTENT_BASIC, body);
    return done;
  }

  AutoCloseable read(String topic, String group, IntConsumer got) throws Exception {
    Channel channel = connection.createChannel();
    channel.basicQos(1024);
    channel.basicConsume(topic, false, (tag, message) -> {
      long number = message.getEnvelope().getDeliveryTag();
      if (number % ACK_BATCH != 0) return;
      try {
        channel.basicAck(number, true);
        got.accept(ACK_BATCH);
      } catch (AlreadyClosedException ended) {
        // The turn is over.
      }
    }, tag -> {});
    // The unacknowledged messages return to the queue.
    return channel;
  }
}
