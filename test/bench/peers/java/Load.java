import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Random;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import java.util.function.IntConsumer;
import java.util.stream.IntStream;
import java.util.stream.LongStream;

/**
 * A load generator with an official Java client; ../clients.ts describes its commands. One process
 * runs all turns, to stay JIT-compiled.
 */
abstract class Load {
  static final int QUEUES = 8;
  private static final int TIMEOUT_SECONDS = 60;

  /** Those of the last `create` command. */
  List<String> topics;
  private int nextTopic = 0;
  private int groups = 0;

  abstract void createTopics() throws Exception;

  /** Done when the broker has acknowledged all of them. */
  abstract CompletableFuture<?> send(String topic, List<byte[]> bodies) throws Exception;

  /** Sends what the client has buffered. */
  void flush() {}

  /** Reads from the beginning and reports message counts, until it is closed. */
  abstract AutoCloseable read(String topic, String group, IntConsumer got) throws Exception;

  void serve() throws Exception {
    for (Scanner in = new Scanner(System.in); in.hasNext(); ) {
      String command = in.next();
      if (command.equals("create")) {
        String name = in.next();
        int count = in.nextInt();
        topics = count == 1 ? List.of(name) : IntStream.range(0, count).mapToObj(i -> name + "-" + i).toList();
        createTopics();
        System.out.println("{}");
      } else if (command.equals("send")) {
        timeSends(in.nextInt(), in.nextInt(), in.nextInt(), in.nextInt(), in.nextInt(), in.nextInt());
      } else if (command.equals("store")) {
        store(Path.of(in.next()), in.nextInt());
      } else {
        timeReads(in.nextInt(), in.nextInt());
        // Each Java client has only one read mode.
        in.next();
      }
    }
  }

  private void store(Path file, int batch) throws Exception {
    List<byte[]> bodies = Files.readAllLines(file).stream().map(String::getBytes).toList();
    for (int from = 0; from < bodies.size(); from += batch) {
      CompletableFuture<?> done = send(topics.get(0), bodies.subList(from, from + batch));
      flush();
      done.get(TIMEOUT_SECONDS, TimeUnit.SECONDS);
    }
    System.out.println("{}");
  }

  /** The results of the sends of one turn. Any thread may record. */
  static final class Sends {
    final long startNs = System.nanoTime();
    private final LongStream.Builder latenciesNs = LongStream.builder();
    private long failedRequests = 0;

    synchronized void record(long dueNs, Throwable error) {
      if (error == null) latenciesNs.add(System.nanoTime() - dueNs);
      else if (failedRequests++ == 0) System.err.println(error);
    }

    synchronized void print(int batch) {
      long elapsedNs = System.nanoTime() - startNs;
      long[] all = latenciesNs.build().toArray();
      System.out.println(result((long) all.length * batch, failedRequests * batch, elapsedNs, all));
    }
  }

  static byte[] randomBody(int size) {
    byte[] body = new byte[size];
    new Random().nextBytes(body);
    return body;
  }

  void timeSends(int durationMs, int count, int size, int batch, int concurrency, int rate) throws Exception {
    List<byte[]> bodies = Collections.nCopies(batch, randomBody(size));
    Semaphore places = new Semaphore(concurrency);
    Sends sends = new Sends();
    for (long sent = 0; (count == 0 || sent < count) && System.nanoTime() - sends.startNs < durationMs * 1e6; sent += batch) {
      places.acquire();
      long dueNs = rate == 0 ? System.nanoTime() : sends.startNs + sent * 1_000_000_000 / rate;
      while (System.nanoTime() < dueNs) LockSupport.parkNanos(dueNs - System.nanoTime());
      nextTopic = (nextTopic + 1) % topics.size();
      send(topics.get(nextTopic), bodies).whenComplete((ignored, error) -> {
        sends.record(dueNs, error);
        places.release();
      });
    }
    if (!places.tryAcquire(concurrency, TIMEOUT_SECONDS, TimeUnit.SECONDS)) throw new IllegalStateException("sends timed out");
    sends.print(batch);
  }

  /** From the first message on: joining a group is not what is compared. */
  private void timeReads(int durationMs, int count) throws Exception {
    AtomicLong got = new AtomicLong();
    String result;
    String topic = topics.get(groups % topics.size());
    try (AutoCloseable reader = read(topic, "readers-" + groups++, got::addAndGet)) {
      for (int waitedMs = 0; got.get() == 0 && waitedMs < TIMEOUT_SECONDS * 1_000; waitedMs++) Thread.sleep(1);
      long startNs = System.nanoTime();
      while (got.get() < count && System.nanoTime() - startNs < durationMs * 1e6) Thread.sleep(2);
      result = result(got.get(), 0, System.nanoTime() - startNs, new long[0]);
    }
    System.out.println(result);
  }

  private static String result(long ok, long failed, long elapsedNs, long[] latenciesNs) {
    long[] sorted = latenciesNs.length == 0 ? new long[1] : latenciesNs;
    Arrays.sort(sorted);
    return String.format(
        "{\"ok\":%s,\"failed\":%s,\"messagesPerSecond\":%s,\"latencyMs\":{\"p50\":%s,\"p99\":%s}}",
        ok, failed, ok * 1e9 / elapsedNs, sorted[sorted.length / 2] / 1e6, sorted[(int) (sorted.length * 0.99)] / 1e6);
  }

  /** A step of a reader. */
  interface Step {
    void run() throws Exception;
  }

  /** Repeats each step in a thread of its own. Closing the result waits for the threads. */
  static AutoCloseable repeat(List<Step> steps) {
    AtomicBoolean over = new AtomicBoolean();
    List<Thread> threads = steps.stream().map(step -> new Thread(() -> {
      try {
        while (!over.get()) step.run();
      } catch (Exception error) {
        throw new IllegalStateException(error);
      }
    })).toList();
    threads.forEach(Thread::start);
    return () -> {
      over.set(true);
      for (Thread thread : threads) thread.join();
    };
  }

  /** A failure in any thread ends the program: the clients' own threads would keep it alive. */
  static {
    Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
    });
  }
}
