import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.IntConsumer;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Uses one partition: Kafka syncs a log per partition, the others one log for all queues. */
public class Kafka extends Load {
  private final String address;
  private final KafkaProducer<byte[], byte[]> producer;

  Kafka(String address) {
    this.address = address;
    producer = new KafkaProducer<>(
        Map.of("bootstrap.servers", address, "acks", "all", "linger.ms", 0, "batch.size", 1000 * 1000,
            // Requests are synced sequentially, so more requests in flight would only make each
            // one smaller.
            "max.in.flight.requests.per.connection", 1),
        new ByteArraySerializer(), new ByteArraySerializer());
  }

  public static void main(String[] args) throws Exception {
    new Kafka(args[0]).serve();
  }

  void createTopic(String topic) throws Exception {
    try (Admin admin = Admin.create(Map.of("bootstrap.servers", address))) {
      while (admin.describeCluster().nodes().get().size() < 3) Thread.sleep(500);
      Map<String, String> durable = Map.of("min.insync.replicas", "2", "flush.messages", "1");
      admin.createTopics(List.of(new NewTopic(topic, 1, (short) 3).configs(durable))).all().get();
    }
    send(topic, new byte[1], 1).get();
  }

  CompletableFuture<?> send(String topic, byte[] body, int count) {
    CompletableFuture<?> done = new CompletableFuture<>();
    for (int i = 1; i <= count; i++) {
      boolean isLast = i == count;
      producer.send(new ProducerRecord<>(topic, body), (place, error) -> {
        if (error != null) done.completeExceptionally(error);
        else if (isLast) done.complete(null);
      });
    }
    return done;
  }

  AutoCloseable read(String topic, IntConsumer got) {
    AtomicBoolean over = new AtomicBoolean();
    Map<String, Object> settings = Map.of("bootstrap.servers", address, "group.id", topic, "auto.offset.reset", "earliest");
    new Thread(() -> {
      try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
        consumer.subscribe(List.of(topic));
        while (!over.get()) got.accept(consumer.poll(Duration.ofMillis(100)).count());
      }
    }).start();
    return () -> over.set(true);
  }
}
