import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.*;
import java.util.function.*;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.*;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;

/**
 * One running scenario. All scenarios run at once and wait for each other halfway. The program then
 * prints "HALF", and continues after a line of input. Clients use their default settings,
 * except for timeouts.
 */
public class Run {
  interface Scenario {
    void play(Run run) throws Exception;
  }

  static final int COUNT = 40;
  static final long TIMEOUT_MS = 150_000;
  static final AtomicLong longestMs = new AtomicLong();
  static final CountDownLatch goOn = new CountDownLatch(1);
  static CountDownLatch halfWay;
  /** From then on a call may fail, and a message may come twice. */
  static volatile boolean killed;

  /** Of its topic and its groups. */
  final String name;
  final DefaultMQProducer producer;
  final List<MessageExt> got = new CopyOnWriteArrayList<>();
  private boolean arrived;

  Run(String name) {
    this.name = name;
    producer = withLongTimeouts(new DefaultMQProducer(name));
  }

  /** The default timeouts of 3 s expire on a busy machine when dozens of clients start at once. */
  static <T extends ClientConfig> T withLongTimeouts(T client) {
    client.setMqClientApiTimeout(30_000);
    if (client instanceof DefaultMQProducer) ((DefaultMQProducer) client).setSendMsgTimeout(30_000);
    return client;
  }

  static void all(Map<String, Scenario> scenarios) throws Exception {
    halfWay = new CountDownLatch(scenarios.size());
    List<Thread> threads = new ArrayList<>();
    scenarios.forEach((name, scenario) -> threads.add(new Thread(() -> new Run(name).play(scenario))));
    for (Thread thread : threads) {
      thread.start();
      // So many clients that start at once would run into their own timeouts.
      Thread.sleep(500);
    }
    halfWay.await();
    System.out.println("HALF");
    killed = new Scanner(System.in).nextLine().equals("killed");
    goOn.countDown();
    for (Thread thread : threads) thread.join();
    System.out.println("DONE the longest call took " + longestMs + " ms, with all its tries");
    Runtime.getRuntime().halt(0);
  }

  private void play(Scenario scenario) {
    try {
      start(producer);
      until("a route", () -> producer.fetchPublishMessageQueues(name).size() == 4);
      scenario.play(this);
      System.out.println("OK " + name);
    } catch (Throwable failure) {
      System.out.println("FAILED " + name + ": " + failure + ", " + got.size() + " received");
      failure.printStackTrace();
      if (!arrived) halfWay.countDown();
    }
  }

  /**
   * The first send creates the topic and the connections, which is slow among so many clients. No
   * subscription matches its tag.
   */
  void start(DefaultMQProducer sender) throws Exception {
    withLongTimeouts(sender).start();
    until("a first send", () -> sender.send(new Message(name, "first", new byte[1])) != null);
  }

  interface Step {
    void take(int number) throws Exception;
  }

  /** Takes COUNT steps; half way it waits until something was received, and for the others. */
  void steps(Step step) throws Exception {
    for (int i = 0; i < COUNT; i++) {
      if (i == COUNT / 2) {
        until("a first message", () -> !got.isEmpty());
        arrived = true;
        halfWay.countDown();
        goOn.await();
      }
      int number = i;
      long startMs = System.currentTimeMillis();
      if (killed) until("step " + i, () -> { step.take(number); return true; });
      else step.take(i);
      longestMs.accumulateAndGet(System.currentTimeMillis() - startMs, Math::max);
    }
  }

  Message message(int number) {
    Message message = new Message(name, "A", "key" + number, ("body" + number).getBytes());
    message.putUserProperty("n", "" + number);
    return message;
  }

  static int number(Message message) {
    return Integer.parseInt(message.getUserProperty("n"));
  }

  DefaultMQPushConsumer consumer() throws Exception {
    DefaultMQPushConsumer consumer = withLongTimeouts(new DefaultMQPushConsumer(name));
    consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
    consumer.subscribe(name, "A || B");
    return consumer;
  }

  void consume(DefaultMQPushConsumer consumer, Predicate<MessageExt> succeeds) throws Exception {
    consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
      if (!succeeds.test(messages.get(0))) return ConsumeConcurrentlyStatus.RECONSUME_LATER;
      got.addAll(messages);
      return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
    });
    consumer.start();
  }

  void consume() throws Exception {
    consume(consumer(), message -> true);
  }

  /** Exactly the numbers that are wanted come. */
  void expect(IntPredicate wanted) throws Exception {
    for (int i = 0; i < COUNT; i++) {
      int n = i;
      if (wanted.test(n)) until("message " + n, () -> got.stream().anyMatch(one -> number(one) == n));
    }
    each("only what is wanted comes", one -> wanted.test(number(one)));
  }

  void each(String claim, Predicate<MessageExt> holds) {
    for (MessageExt message : got) check(holds.test(message), claim + ": " + message.getProperties());
  }

  static void check(boolean holds, String claim) {
    if (!holds) throw new AssertionError(claim);
  }

  static void until(String what, Callable<Boolean> isThere) throws Exception {
    Exception last = null;
    for (long end = System.currentTimeMillis() + TIMEOUT_MS; System.currentTimeMillis() < end; Thread.sleep(100)) {
      try {
        if (isThere.call()) return;
      } catch (Exception failure) {
        last = failure;
      }
    }
    throw new AssertionError("waited in vain for " + what, last);
  }
}
