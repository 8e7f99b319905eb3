import java.io.*;
import java.util.*;
import java.util.concurrent.Callable;
import java.util.regex.Pattern;
import org.apache.rocketmq.remoting.RPCHook;
import org.apache.rocketmq.tools.command.MQAdminStartup;

/** Runs many mqadmin commands in one JVM. A step prints "OK title" or "FAILED title", then its output. */
public class Mqadmin extends MQAdminStartup {
  static final PrintStream OUT = System.out;

  interface Steps {
    void play() throws Exception;
  }

  static void playAndHalt(Steps steps) {
    try {
      steps.play();
      OUT.println("DONE");
    } catch (Throwable failure) {
      failure.printStackTrace(OUT);
    }
    Runtime.getRuntime().halt(0);
  }

  /** The names of all commands of the tool. */
  static String commands() {
    SUB_COMMANDS.clear();
    initCommand();
    return String.join(" ", SUB_COMMANDS.stream().map(command -> command.commandName()).toList());
  }

  /** Returns what the command prints, errors included. */
  static String run(String command, RPCHook credentials) throws Exception {
    ByteArrayOutputStream bytes = new ByteArrayOutputStream();
    System.setOut(new PrintStream(bytes, true));
    System.setErr(System.out);
    // Each call registers the commands again, and would otherwise use the instances of the first.
    SUB_COMMANDS.clear();
    Thread thread = new Thread(() -> main0((command + " -n " + System.getenv("NAMESRV_ADDR")).split(" "), credentials));
    thread.start();
    String printed = null;
    for (thread.join(20); thread.isAlive(); thread.join(20)) {
      // clusterRT never ends by itself.
      if (printed == null && command.startsWith("clusterRT") && bytes.toString().matches("(?s).*\\n.*\\n")) {
        printed = bytes.toString();
        thread.interrupt();
      }
      hurryShutdown(thread);
    }
    return printed == null ? bytes.toString() : printed;
  }

  /** A client that shuts down waits up to 3 s for its idle event thread to notice. This wakes that thread. */
  static void hurryShutdown(Thread command) {
    if (Arrays.stream(command.getStackTrace()).noneMatch(frame -> frame.getClassName().endsWith(".ServiceThread"))) return;
    Thread[] threads = new Thread[2 * Thread.activeCount()];
    for (Thread thread : Arrays.copyOf(threads, Thread.enumerate(threads)))
      if (thread.getName().equals("NettyEventExecutor") && thread.getState() == Thread.State.TIMED_WAITING) thread.interrupt();
  }

  /** Takes a step until its output matches, at most `triesMax` times. A stack trace never matches unless it is expected. */
  static void step(String title, String pattern, int triesMax, Callable<String> take) throws Exception {
    for (int tries = 1; ; tries++) {
      String printed = take.call();
      boolean fits = (pattern.contains("CODE: ") || !printed.contains("\tat ")) && Pattern.compile(pattern, Pattern.DOTALL).matcher(printed).find();
      if (fits || tries == triesMax) {
        OUT.println((fits ? "OK " : "FAILED ") + title + "\n" + printed);
        return;
      }
      Thread.sleep(500);
    }
  }
}
