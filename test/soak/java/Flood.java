import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;

/**
 * Sends at a fixed rate, and prints "outcome COUNT TEXT" for each outcome: see ../floods.ts. The
 * arguments are an address, the topic, the body size, the messages per second, and the seconds.
 */
abstract class Flood {
  static final int PRODUCERS = 8;
  private static final int WARM_UP_SENDS = 2_000;

  abstract CompletableFuture<?> send(int producer, String topic, byte[] body) throws Exception;

  void run(String[] args) throws Exception {
    byte[] body = new byte[Integer.parseInt(args[2])];
    long rate = Long.parseLong(args[3]);
    int all = (int) (rate * Long.parseLong(args[4]));
    // Connects the producers, and lets the JVM compile their code.
    for (int n = 0; n < WARM_UP_SENDS; n++)
      send(n % PRODUCERS, args[1], new byte[1]).exceptionally(error -> null).get();
    Map<String, Integer> outcomes = new ConcurrentHashMap<>();
    CountDownLatch open = new CountDownLatch(all);
    long startNs = System.nanoTime();
    for (int sent = 0; sent < all; Thread.sleep(5)) {
      long due = Math.min(all, (System.nanoTime() - startNs) * rate / 1_000_000_000L);
      for (; sent < due; sent++)
        send(sent % PRODUCERS, args[1], body).whenComplete((result, error) -> {
          outcomes.merge(error == null ? "taken" : describe(error), 1, Integer::sum);
          open.countDown();
        });
    }
    open.await();
    outcomes.forEach((text, count) -> System.out.println("outcome " + count + " " + text));
    // A client that fell behind has had more time for its sends than the others.
    double lateSeconds = (System.nanoTime() - startNs) / 1e9 - Long.parseLong(args[4]);
    if (lateSeconds > 10) throw new IllegalStateException("the client ended " + lateSeconds + " s late");
    System.out.flush();
    Runtime.getRuntime().halt(0);
  }

  private static String describe(Throwable error) {
    while (error.getCause() != null) error = error.getCause();
    String message = String.valueOf(error.getMessage()).replaceAll("request-id=\\S+|\\d+", "N").replace('\n', ' ');
    return error.getClass().getSimpleName() + ": " + message.substring(0, Math.min(80, message.length()));
  }

  /** The clients' threads would keep a failed program alive. */
  static void haltOnFailure() {
    Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
    });
  }
}
