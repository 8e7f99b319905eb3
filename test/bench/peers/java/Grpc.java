import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.IntConsumer;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.producer.Producer;

/** The official v5 SDK, for RocketMQ's proxy and for RaftMQ. A message has a tag, a key and a property. */
public class Grpc extends Load {
  private static final int RECEIVERS = 16;
  private static final int RECEIVE_BATCH = 32;
  static final String KEY_PREFIX = "order-";
  final ClientServiceProvider provider = ClientServiceProvider.loadService();
  final ClientConfiguration configuration;
  private Producer producer;
  long orders = 0;

  Grpc(String address) {
    configuration = ClientConfiguration.newBuilder().setEndpoints(address).enableSsl(false)
        .setRequestTimeout(Duration.ofSeconds(30)).build();
  }

  public static void main(String[] args) throws Exception {
    new Grpc(args[0]).serve();
  }

  /** The topics exist already, because this SDK cannot create any. */
  void createTopics() throws Exception {
    producer = provider.newProducerBuilder().setClientConfiguration(configuration)
        .setTopics(topics.toArray(String[]::new)).setMaxAttempts(1).build();
  }

  CompletableFuture<?> send(String topic, List<byte[]> bodies) {
    if (bodies.size() != 1) throw new IllegalArgumentException("this SDK has no batches");
    return producer.sendAsync(provider.newMessageBuilder().setTopic(topic).setBody(bodies.get(0))
        .setTag("TagA").setKeys(KEY_PREFIX + orders++).addProperty("region", "eu-west-1").build());
  }

  AutoCloseable read(String topic, String group, IntConsumer got) throws Exception {
    SimpleConsumer consumer = provider.newSimpleConsumerBuilder().setClientConfiguration(configuration)
        .setConsumerGroup(group).setAwaitDuration(Duration.ofSeconds(5))
        .setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL)).build();
    Step receive = () -> {
      var messages = consumer.receive(RECEIVE_BATCH, Duration.ofMinutes(1));
      for (var acknowledgment : messages.stream().map(consumer::ackAsync).toList()) acknowledgment.get();
      got.accept(messages.size());
    };
    AutoCloseable receivers = repeat(Collections.nCopies(RECEIVERS, receive));
    return () -> {
      receivers.close();
      consumer.close();
    };
  }
}
