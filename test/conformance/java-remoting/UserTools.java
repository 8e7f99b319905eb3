import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/**
 * Runs the user and ACL commands of mqadmin in one JVM, and prints like Tools. A command gets one
 * attempt, because a change must be in effect everywhere when it is acknowledged. The arguments are
 * the name and the password of a Super user,
 * and a broker of another cluster with the same Super user
 * and with revealPasswords.
 */
public class UserTools {
  static AclClientRPCHook credentials;

  public static void main(String[] args) {
    Mqadmin.playAndHalt(() -> play(new AclClientRPCHook(new SessionCredentials(args[0], args[1])), args[2]));
  }

  static void play(AclClientRPCHook superUser, String other) throws Exception {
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
    String here = a.substring(" -b ".length());
    expect("copyUser -u demo -f " + here + " -t " + other, "CODE: 16 +DESC: password can not be blank or the mask.*revealPasswords");
    expect("createUser -u moved -p moved-secret -b " + other, "success");
    expect("createAcl -s User:moved -r Cluster:* -a Get -d Allow -b " + other, "success");
    expect("copyUser -u moved -f " + other + " -t " + here, "success");
    expect("copyAcl -s User:moved -f " + other + " -t " + here, "success");
    credentials = new AclClientRPCHook(new SessionCredentials("moved", "moved-secret"));
    expect("getUser -u moved" + b, "moved .* Normal +enable");
    credentials = superUser;
    expect("deleteUser -u moved" + a, "success");
    expect("deleteAcl -s User:demo -r Group:g" + c, atAll);
    expect("listAcl" + b, "^(?!.*Group:g).*User:demo +Custom +Cluster:\\* +\\[Get\\] +null +Allow");
    expect("deleteUser -u demo" + c, atAll);
    expect("listUser" + a, "^(?!.*demo).*admin");
  }

  static void expect(String command, String pattern) throws Exception {
    Mqadmin.step(command, pattern, 1, () -> Mqadmin.run(command, credentials));
  }
}
