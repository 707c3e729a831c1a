import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.net.HttpURLConnection;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.net.http.HttpTimeoutException;
import java.time.Duration;
import java.util.Base64;
import java.util.Optional;
import java.util.regex.Pattern;

/** The application under test. It keeps settings in etcd, through the JSON gateway of the node at this address. */
record Settings(String address) {
  private static final Duration READ_TIMEOUT = Duration.ofSeconds(2);
  private static final Duration WRITE_TIMEOUT = Duration.ofSeconds(10);
  private static final HttpClient HTTP = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
  /** The JDK has no JSON parser, and base64 needs no escapes. */
  private static final Pattern VALUE = Pattern.compile("\"value\":\\s*\"([^\"]*)\"");

  /** Changes a setting. */
  void put(String name, String value) throws IOException, InterruptedException {
    String request = "{\"key\": \"%s\", \"value\": \"%s\"}".formatted(encode(name), encode(value));
    post("/v3/kv/put", request, WRITE_TIMEOUT).orElseThrow(() -> new IOException(address + " is unavailable"));
  }

  /** Returns a setting, or nothing if it is not set or the node is unavailable. */
  Optional<String> get(String name) throws IOException, InterruptedException {
    // This is the defect: a node answers a serializable read from its own copy, which may be stale.
    boolean isSerializable = "1".equals(System.getenv("SERIALIZABLE_READS"));
    String request = "{\"key\": \"%s\", \"serializable\": %b}".formatted(encode(name), isSerializable);
    return post("/v3/kv/range", request, READ_TIMEOUT)
        .flatMap(reply -> VALUE.matcher(reply).results().findFirst())
        .map(match -> new String(Base64.getDecoder().decode(match.group(1)), UTF_8));
  }

  /** Returns the reply, or nothing if the node is unavailable. */
  private Optional<String> post(String path, String body, Duration timeout) throws IOException, InterruptedException {
    URI uri = URI.create("http://" + address + path);
    HttpRequest request =
        HttpRequest.newBuilder(uri).timeout(timeout).POST(HttpRequest.BodyPublishers.ofString(body)).build();
    HttpResponse<String> response;
    try {
      response = HTTP.send(request, HttpResponse.BodyHandlers.ofString());
    } catch (HttpTimeoutException timedOut) {
      return Optional.empty();
    }
    return switch (response.statusCode()) {
      case HttpURLConnection.HTTP_OK -> Optional.of(response.body());
      case HttpURLConnection.HTTP_UNAVAILABLE -> Optional.empty();
      default -> throw new IOException("etcd answered with status " + response.statusCode() + ": " + response.body());
    };
  }

  private static String encode(String text) {
    return Base64.getEncoder().encodeToString(text.getBytes(UTF_8));
  }
}
