import java.util.Arrays;
import java.util.Random;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import java.util.function.IntConsumer;
import java.util.stream.LongStream;

/**
 * The loads of `raftmq bench`, with the official Java client of another broker. One process runs
 * all loads, to stay JIT-compiled. It reads one command per input line, and responds with one JSON
 * line.
 */
abstract class Load {
  static final int QUEUES = 8;

  abstract void createTopic(String topic) throws Exception;

  /** Done when the broker has acknowledged all of them. */
  abstract CompletableFuture<?> send(String topic, byte[] body, int count) throws Exception;

  /** Reads from the beginning and reports message counts, until it is closed. */
  abstract AutoCloseable read(String topic, IntConsumer got) throws Exception;

  void serve() throws Exception {
    for (Scanner in = new Scanner(System.in); in.hasNext(); ) {
      String order = in.next();
      String topic = in.next();
      if (order.equals("create")) {
        createTopic(topic);
        System.out.println("{}");
      } else if (order.equals("send")) {
        timeSends(topic, in.nextInt(), in.nextInt(), in.nextInt(), in.nextInt(), in.nextInt());
      } else {
        timeReads(topic, in.nextInt(), in.nextInt());
      }
    }
  }

  private void timeSends(String topic, int seconds, int size, int batch, int concurrency, int rate) throws Exception {
    byte[] body = new byte[size];
    new Random().nextBytes(body);
    Semaphore places = new Semaphore(concurrency);
    LongStream.Builder latenciesNs = LongStream.builder();
    AtomicLong failed = new AtomicLong();
    long startNs = System.nanoTime();
    for (long sent = 0; System.nanoTime() - startNs < seconds * 1e9; sent += batch) {
      places.acquire();
      long dueNs = rate == 0 ? System.nanoTime() : startNs + sent * 1_000_000_000 / rate;
      while (System.nanoTime() < dueNs) LockSupport.parkNanos(dueNs - System.nanoTime());
      send(topic, body, batch).whenComplete((ignored, error) -> {
        synchronized (latenciesNs) {
          if (error == null) latenciesNs.add(System.nanoTime() - dueNs);
          else if (failed.getAndAdd(batch) == 0) System.err.println(error);
        }
        places.release();
      });
    }
    if (!places.tryAcquire(concurrency, 60, TimeUnit.SECONDS)) throw new IllegalStateException("sends timed out");
    long[] all = latenciesNs.build().toArray();
    print((long) all.length * batch, failed.get(), startNs, all);
  }

  /** From the first message on: joining a group is not what is compared. */
  private void timeReads(String topic, int seconds, int count) throws Exception {
    AtomicLong got = new AtomicLong();
    try (AutoCloseable reader = read(topic, got::addAndGet)) {
      for (int waitedMs = 0; got.get() == 0 && waitedMs < 60_000; waitedMs++) Thread.sleep(1);
      long startNs = System.nanoTime();
      while (got.get() < count && System.nanoTime() - startNs < seconds * 1e9) Thread.sleep(2);
      print(got.get(), 0, startNs, new long[] {0});
    }
  }

  private static void print(long ok, long failed, long startNs, long[] latenciesNs) {
    double perSecond = ok * 1e9 / (System.nanoTime() - startNs);
    if (ok == 0) throw new IllegalStateException("no message got through");
    Arrays.sort(latenciesNs);
    System.out.printf(
        "{\"ok\":%s,\"failed\":%s,\"messagesPerSecond\":%s,\"latencyMs\":{\"p50\":%s,\"p99\":%s}}%n",
        ok, failed, perSecond, latenciesNs[latenciesNs.length / 2] / 1e6, latenciesNs[(int) (latenciesNs.length * 0.99)] / 1e6);
  }

  /** A failure in any thread ends the program: the clients' own threads would keep it alive. */
  static {
    Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
    });
  }
}
