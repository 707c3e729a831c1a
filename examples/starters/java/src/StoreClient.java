import static java.nio.charset.StandardCharsets.UTF_8;

import elenchus.Client;
import elenchus.Elenchus;
import elenchus.Node;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.Socket;
import java.util.Objects;

/**
 * A client for {@link Store}. Replace the socket with your driver, and put its jars into lib/.
 * {@link Client} lists the other methods.
 */
final class StoreClient implements Client {
  private final Socket socket;
  private final BufferedReader replies;

  StoreClient(Node node) throws IOException {
    socket = new Socket(node.ip(), node.port());
    socket.setSoTimeout(2000);
    replies = new BufferedReader(new InputStreamReader(socket.getInputStream(), UTF_8));
  }

  public static void main(String[] arguments) {
    Elenchus.serve(StoreClient.class, StoreClient::new);
  }

  @Override
  public void close() throws IOException {
    socket.close();
  }

  @Override
  public String get(String key) throws IOException {
    return call("get", key, "", "");
  }

  @Override
  public void put(String key, String value) throws IOException {
    call("put", key, value, "");
  }

  @Override
  public boolean cas(String key, String expected, String value) throws IOException {
    return Objects.equals(call("cas", key, value, Objects.toString(expected, "")), expected);
  }

  @Override
  public void delete(String key) throws IOException {
    put(key, "");
  }

  private String call(String... fields) throws IOException {
    socket.getOutputStream().write((String.join("\t", fields) + "\n").getBytes(UTF_8));
    String reply = replies.readLine();
    if (reply == null) {
      throw new IOException("the store hung up");
    }
    return reply.isEmpty() ? null : reply;
  }
}
