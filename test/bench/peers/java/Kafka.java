import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.IntConsumer;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** A topic has one partition: Kafka syncs a log per partition, the others one log for all queues. */
public class Kafka extends Load {
  private static final int SETUP_TIMEOUT_MS = 600_000;
  private static final String DISK_ROW = System.getenv("DISK_ROW");
  private final String address;
  private KafkaProducer<byte[], byte[]> producer;

  Kafka(String address) {
    this.address = address;
  }

  public static void main(String[] args) throws Exception {
    new Kafka(args[0]).serve();
  }

  void createTopics() throws Exception {
    try (Admin admin = Admin.create(Map.of("bootstrap.servers", address, "default.api.timeout.ms", SETUP_TIMEOUT_MS))) {
      while (admin.describeCluster().nodes().get().size() < 3) Thread.sleep(500);
      Map<String, String> durable = Map.of("min.insync.replicas", "2", "flush.messages", "1");
      admin.createTopics(topics.stream().map(topic -> new NewTopic(topic, 1, (short) 3).configs(durable)).toList()).all().get();
    }
    // The producer allocates a whole batch per partition, so many partitions need the default size.
    int batchBytes = topics.size() == 1 ? 1000 * 1000 : 16 * 1024;
    producer = new KafkaProducer<>(
        Map.of("bootstrap.servers", address, "acks", "all", "batch.size", batchBytes,
            // Compression depends on the size of a batch, so in a disk row only `flush` ends one.
            "linger.ms", DISK_ROW.isEmpty() ? 0 : 1_000,
            "compression.type", DISK_ROW.equals("compressed") ? "zstd" : "none",
            "max.block.ms", SETUP_TIMEOUT_MS, "delivery.timeout.ms", SETUP_TIMEOUT_MS,
            // Requests are synced sequentially, so more requests in flight would only make each
            // one smaller.
            "max.in.flight.requests.per.connection", 1),
        new ByteArraySerializer(), new ByteArraySerializer());
    for (var first : topics.stream().map(topic -> send(topic, List.of(new byte[1]))).toList()) first.get();
  }

  CompletableFuture<?> send(String topic, List<byte[]> bodies) {
    CompletableFuture<?> done = new CompletableFuture<>();
    for (int i = 1; i <= bodies.size(); i++) {
      boolean isLast = i == bodies.size();
      producer.send(new ProducerRecord<>(topic, bodies.get(i - 1)), (place, error) -> {
        if (error != null) done.completeExceptionally(error);
        else if (isLast) done.complete(null);
      });
    }
    return done;
  }

  void flush() {
    producer.flush();
  }

  /** Assigns the partition and commits no offsets, as the other systems' readers do. */
  AutoCloseable read(String topic, String group, IntConsumer got) {
    Map<String, Object> settings = Map.of("bootstrap.servers", address, "auto.offset.reset", "earliest");
    var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    consumer.assign(List.of(new TopicPartition(topic, 0)));
    AutoCloseable polls = repeat(List.of(() -> got.accept(consumer.poll(Duration.ofMillis(100)).count())));
    return () -> {
      polls.close();
      consumer.close();
    };
  }
}
