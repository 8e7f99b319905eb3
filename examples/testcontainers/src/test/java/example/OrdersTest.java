package example;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.testcontainers.junit.jupiter.Container;
import org.testcontainers.junit.jupiter.Testcontainers;

/** Each test sends with one protocol, and receives with the other. */
@Timeout(120)
@Testcontainers
class OrdersTest {
  // region container
  @Container
  static final RaftmqContainer broker =
      new RaftmqContainer(System.getProperty("raftmq.image", "raftmq:latest"));

  @BeforeAll
  static void createTopics() throws Exception {
    broker.raftmq("topic create orders");
    broker.raftmq("topic create payments");
  }
  // endregion

  static final ClientServiceProvider provider = ClientServiceProvider.loadService();

  static ClientConfiguration configuration() {
    return ClientConfiguration.newBuilder()
        .setEndpoints(broker.getEndpoints())
        .setRequestTimeout(Duration.ofSeconds(10))
        .enableSsl(false)
        .build();
  }

  @Test
  void aRemotingProducerReachesAGrpcConsumer() throws Exception {
    DefaultMQProducer producer = new DefaultMQProducer("shop");
    producer.setNamesrvAddr(broker.getNamesrvAddr());
    producer.setSendMsgTimeout(10_000);
    producer.start();
    try {
      producer.send(new Message("orders", "order-1".getBytes(UTF_8)));
    } finally {
      producer.shutdown();
    }

    try (SimpleConsumer consumer = provider.newSimpleConsumerBuilder()
        .setClientConfiguration(configuration())
        .setConsumerGroup("warehouse")
        .setSubscriptionExpressions(Map.of("orders", FilterExpression.SUB_ALL))
        .setAwaitDuration(Duration.ofSeconds(5))
        .build()) {
      List<MessageView> messages = List.of();
      while (messages.isEmpty()) messages = consumer.receive(1, Duration.ofSeconds(30));
      assertEquals("order-1", UTF_8.decode(messages.get(0).getBody()).toString());
      consumer.ack(messages.get(0));
    }
  }

  @Test
  void aGrpcProducerReachesARemotingConsumer() throws Exception {
    try (Producer producer =
        provider.newProducerBuilder().setClientConfiguration(configuration()).build()) {
      producer.send(provider.newMessageBuilder()
          .setTopic("payments")
          .setBody("payment-1".getBytes(UTF_8))
          .build());
    }

    BlockingQueue<String> bodies = new LinkedBlockingQueue<>();
    DefaultMQPushConsumer consumer = new DefaultMQPushConsumer("accounting");
    consumer.setNamesrvAddr(broker.getNamesrvAddr());
    consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
    consumer.subscribe("payments", "*");
    consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
      messages.forEach(message -> bodies.add(new String(message.getBody(), UTF_8)));
      return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
    });
    consumer.start();
    try {
      assertEquals("payment-1", bodies.take());
    } finally {
      consumer.shutdown();
    }
  }
}
