import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.producer.Producer;

/** Sends by the clock until standard input closes, and repeats nothing itself: see test/soak/rolling-update.ts. */
public final class Steady {
  public static void main(String[] args) {
    Sdk.run(args, () -> {
      String ordered = Sdk.topic() + "-ordered";
      Producer producer = Sdk.startProducer("", null, Sdk.topic(), ordered);
      int rate = Sdk.number("rate", 100);
      AtomicLong next = new AtomicLong();
      AtomicBoolean stopping = new AtomicBoolean();
      long startMs = System.currentTimeMillis();
      List<Future<?>> senders = Sdk.inBackground(Sdk.range(0, rate / 5 + 1), sender -> () -> {
        while (!stopping.get()) {
          long n = next.incrementAndGet();
          Thread.sleep(Math.max(0, startMs + n * 1000 / rate - System.currentTimeMillis()));
          MessageBuilder message = Sdk.message(Sdk.topic(), String.format("java %-251d", n));
          if (n % 10 == 0) message.setTopic(ordered).setMessageGroup(String.valueOf(n % 1000));
          long beganMs = System.currentTimeMillis();
          try {
            producer.send(message.build());
            System.out.println("ok " + n + " " + (System.currentTimeMillis() - beganMs));
          } catch (Exception error) {
            System.out.println("failed " + n + " " + error);
          }
        }
      });
      System.in.readAllBytes();
      stopping.set(true);
      for (Future<?> sender : senders) sender.get();
      return Map.of();
    });
  }
}
