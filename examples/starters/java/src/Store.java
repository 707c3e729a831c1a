import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** A stand-in for your server: Store IP PORT [--stale-reads]. It answers with the key's old value. */
final class Store {
  private static final Map<String, String> VALUES = new HashMap<>();

  public static void main(String[] arguments) throws IOException {
    boolean hasStaleReads = List.of(arguments).contains("--stale-reads");
    InetAddress ip = InetAddress.getByName(arguments[0]);
    try (var listener = new ServerSocket(Integer.parseInt(arguments[1]), 128, ip)) {
      while (true) {
        Socket socket = listener.accept();
        new Thread(() -> serve(socket, hasStaleReads)).start();
      }
    }
  }

  private static void serve(Socket socket, boolean hasStaleReads) {
    Map<String, String> cache = new HashMap<>();
    try (var lines = new BufferedReader(new InputStreamReader(socket.getInputStream(), UTF_8))) {
      for (String line = lines.readLine(); line != null; line = lines.readLine()) {
        String[] fields = line.split("\t", -1);
        String old = execute(fields[0], fields[1], fields[2], fields[3]);
        boolean isCached = hasStaleReads && fields[0].equals("get");
        String reply = isCached ? cache.computeIfAbsent(fields[1], key -> old) : old;
        socket.getOutputStream().write((reply + "\n").getBytes(UTF_8));
      }
    } catch (IOException error) {
      System.err.println("a client has left: " + error.getMessage());
    }
  }

  private static synchronized String execute(String op, String key, String value, String expected) {
    String old = VALUES.getOrDefault(key, "");
    if (op.equals("put") || op.equals("cas") && old.equals(expected)) {
      VALUES.put(key, value);
    }
    return old;
  }
}
