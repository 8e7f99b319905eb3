package example;

import com.github.dockerjava.api.command.InspectContainerResponse;
import java.io.IOException;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.containers.wait.strategy.Wait;
import org.testcontainers.images.builder.Transferable;

/** A NameServer and one broker for tests, without authentication. Copy this class into your project. */
public class RaftmqContainer extends GenericContainer<RaftmqContainer> {
  private static final int NAMESRV_PORT = 9876;
  private static final int BROKER_PORT = 8081;
  private static final int METRICS_PORT = 5557;
  private static final String SETTINGS_FILE = "/tmp/advertised.env";

  // Routes must name the mapped port, which Docker chooses when the container starts.
  // The broker therefore waits for the last line of the file that containerIsStarting writes.
  private static final String SCRIPT = """
      set -a
      RAFTMQ_ALLOW_ANONYMOUS=true
      RAFTMQ_CLUSTER_SECRET_FILE=/tmp/cluster-secret
      (umask 077; od -An -vN32 -tx1 /dev/urandom | tr -d ' \\n' >$RAFTMQ_CLUSTER_SECRET_FILE)
      raftmq namesrv --metrics-port 5558 &
      until grep -qsx '# end' "$0"; do sleep 0.1; done
      . "$0"
      exec raftmq broker --namesrv 127.0.0.1:9876 --internal-host 127.0.0.1 --auto-create-topic
      """;

  /** @param image the name of a RaftMQ image, such as {@code raftmq:0.1.0} */
  public RaftmqContainer(String image) {
    super(image);
    withExposedPorts(NAMESRV_PORT, BROKER_PORT, METRICS_PORT);
    withCommand("sh", "-c", SCRIPT, SETTINGS_FILE);
    waitingFor(Wait.forHttp("/readyz").forPort(METRICS_PORT));
  }

  @Override
  protected void containerIsStarting(InspectContainerResponse info) {
    String settings = "RAFTMQ_ADVERTISED_HOST=%s\nRAFTMQ_ADVERTISED_PORT=%s\n# end\n"
        .formatted(getHost(), getMappedPort(BROKER_PORT));
    copyFileToContainer(Transferable.of(settings), SETTINGS_FILE);
  }

  /** The address for remoting clients: {@code HOST:PORT}. */
  public String getNamesrvAddr() {
    return getHost() + ":" + getMappedPort(NAMESRV_PORT);
  }

  /** The address for gRPC clients: {@code HOST:PORT}. */
  public String getEndpoints() {
    return getHost() + ":" + getMappedPort(BROKER_PORT);
  }

  /**
   * Runs a {@code raftmq} command in the container, such as {@code topic create orders --type FIFO}.
   *
   * @return its standard output
   * @throws IOException with its error output, if it fails
   */
  public String raftmq(String command) throws IOException, InterruptedException {
    // At its internal address, the broker does not redirect the command to the mapped port.
    ExecResult result =
        execInContainer("sh", "-c", "RAFTMQ_ENDPOINTS=127.0.0.1:8081 raftmq " + command);
    if (result.getExitCode() != 0) throw new IOException(result.getStderr());
    return result.getStdout();
  }
}
