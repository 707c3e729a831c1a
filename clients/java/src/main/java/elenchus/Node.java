package elenchus;

import java.util.Map;

/** The node that a client connects to, with {@code host:port} for each port of the campaign. */
public record Node(String name, String ip, Map<String, String> addresses, long process) {
  /** Returns {@code host:port} of the port named {@code client}. */
  public String address() {
    return addresses.get("client");
  }

  /** Returns the number of that port. */
  public int port() {
    return Integer.parseInt(address().substring(address().lastIndexOf(':') + 1));
  }
}
