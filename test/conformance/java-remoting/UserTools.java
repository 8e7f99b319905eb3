import java.io.*;
import java.util.regex.Pattern;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;
import org.apache.rocketmq.tools.command.MQAdminStartup;

/**
 * Runs the user and ACL commands of mqadmin in one JVM, and prints like Tools. A command gets one
 * attempt, because a change must be in effect everywhere when it is acknowledged. The arguments are
 * the name and the password of a Super user.
 */
public class UserTools {
  static final PrintStream OUT = System.out;
  static AclClientRPCHook credentials;

  public static void main(String[] args) {
    try {
      play(new AclClientRPCHook(new SessionCredentials(args[0], args[1])));
      OUT.println("DONE");
    } catch (Throwable failure) {
      failure.printStackTrace(OUT);
    }
    Runtime.getRuntime().halt(0);
  }

  static void play(AclClientRPCHook superUser) throws Exception {
    credentials = superUser;
    DefaultMQAdminExt admin = new DefaultMQAdminExt(superUser, 30_000);
    admin.start();
    var brokers = admin.examineBrokerClusterInfo().getBrokerAddrTable();
    String c = " -c " + brokers.get("broker-a").getCluster();
    String a = " -b " + brokers.get("broker-a").getBrokerAddrs().get(0L);
    String b = " -b " + brokers.get("broker-b").getBrokerAddrs().get(0L);
    admin.shutdown();
    String atAll = "^(\\w+ \\w+ to \\S+ success.\\s+){6}$";
    expect("createUser -u demo -p dummy-secret" + c, atAll);
    expect("createUser -u demo -p other-secret" + b, "CODE: 16 +DESC: The user is existed");
    expect("updateUser -u demo -p new-secret" + c, atAll);
    expect("getUser -u demo" + b, "demo +\\*{6} +Normal +enable");
    expect("createAcl -s User:demo -r Topic:t*,Group:g -a Pub,Sub -i 10.0.0.0/8 -d Allow" + c, atAll);
    expect("updateAcl -s User:demo -r Cluster:* -a Get -d Allow" + a, "success");
    credentials = new AclClientRPCHook(new SessionCredentials("demo", "new-secret"));
    expect("listUser" + b, "admin .* Super .*demo .* Normal ");
    expect("getAcl -s User:demo" + b, "Custom +Topic:t\\* +\\[Pub, Sub\\] +\\[10.0.0.0/8\\] +Allow");
    expect("deleteUser -u demo" + b, "CODE: 16 +DESC: User:demo has no permission");
    credentials = superUser;
    expect("deleteAcl -s User:demo -r Group:g" + c, atAll);
    expect("listAcl" + b, "^(?!.*Group:g).*User:demo +Custom +Cluster:\\* +\\[Get\\] +null +Allow");
    expect("deleteUser -u demo" + c, atAll);
    expect("listUser" + a, "^(?!.*demo).*admin");
  }

  static void expect(String command, String pattern) {
    ByteArrayOutputStream bytes = new ByteArrayOutputStream();
    System.setOut(new PrintStream(bytes, true));
    System.setErr(System.out);
    MQAdminStartup.main0((command + " -n " + System.getenv("NAMESRV_ADDR")).split(" "), credentials);
    boolean fits = Pattern.compile(pattern, Pattern.DOTALL).matcher(bytes.toString()).find();
    OUT.println((fits ? "OK " : "FAILED ") + command + "\n" + bytes);
  }
}
