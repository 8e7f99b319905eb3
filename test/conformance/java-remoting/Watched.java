import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;

/** Something for the Dashboard to look at: a consumer that has taken one message, and made a dead letter of another. */
public class Watched {
  public static void main(String[] args) throws Exception {
    Run run = new Run("shop");
    run.producer.start();
    Run.until("a first send", () -> run.producer.send(run.message(0), 60_000) != null);
    run.producer.send(run.message(1), 60_000);
    DefaultMQPushConsumer consumer = run.consumer();
    consumer.setMaxReconsumeTimes(0);
    AtomicBoolean isMended = new AtomicBoolean();
    run.consume(consumer, one -> Run.number(one) == 0 || isMended.get());
    Version4.firstDeadLetter(run);
    isMended.set(true);
    System.out.println("READY");
    while (run.got.size() < 2) Thread.sleep(100);
    System.out.println("AGAIN");
  }
}
