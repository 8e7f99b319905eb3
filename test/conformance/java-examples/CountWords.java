import java.nio.charset.StandardCharsets;
import java.util.Properties;
import org.apache.rocketmq.streams.core.RocketMQStream;
import org.apache.rocketmq.streams.core.rstream.StreamBuilder;
import org.apache.rocketmq.streams.core.util.Pair;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/** A stateful rocketmq-streams job: counts the messages of a topic by their first word. */
public class CountWords {
  public static void main(String[] args) throws Exception {
    // The job's requests time out after 1 s, which a busy JVM needs to load their classes.
    DefaultMQAdminExt admin = new DefaultMQAdminExt(30_000);
    admin.start();
    admin.examineTopicRouteInfo(args[0]);
    admin.examineBrokerClusterInfo();
    admin.shutdown();
  
    StreamBuilder job = new StreamBuilder("countWords");
    job.source(args[0], body -> new Pair<Void, String>(null, new String(body, StandardCharsets.UTF_8)))
        .keyBy(text -> text.split(" ")[0])
        .count()
        .toRStream()
        .print();
    Properties settings = new Properties();
    settings.put("rocketmq.namesrv.addr", System.getenv("NAMESRV_ADDR"));
    new RocketMQStream(job.build(), settings).start();
  }
}
