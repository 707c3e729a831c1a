import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;

import elenchus.Elenchus;
import elenchus.Node;
import java.util.Optional;
import org.junit.jupiter.api.Test;

class SettingsTest {
  @Test
  void isolatedLeaderReturnsNoStaleValue() throws Exception {
    try (var cluster = Elenchus.Cluster.start("--system", "etcd")) {
      Node oldLeader = cluster.leader();
      new Settings(oldLeader.address()).put("colour", "red");
      assertEquals(Optional.of("red"), new Settings(oldLeader.address()).get("colour"));

      var partition = cluster.partition(oldLeader);
      try (partition) {
        Node newLeader = cluster.leader(oldLeader);
        new Settings(newLeader.address()).put("colour", "blue");
        assertNotEquals(Optional.of("red"), new Settings(oldLeader.address()).get("colour"));
      }
    }
  }
}
