package elenchus;

import java.util.Map;

/** A request as JSON: maps, lists, strings, booleans, {@code null} and numbers, usually longs. */
public final class Request {
  private final Map<?, ?> fields;
  String answeredBy;
  Object partialResult;

  Request(Map<?, ?> fields) {
    this.fields = fields;
  }

  /** Returns the field {@code key} as text. */
  public String key() {
    return text("key");
  }

  /** Returns the field {@code value}. */
  public Object value() {
    return field("value");
  }

  /** Returns any field, or {@code null}. */
  public Object field(String name) {
    return fields.get(name);
  }

  /** Names the node whose data the method returns. */
  public void answeredBy(String node) {
    answeredBy = node;
  }

  /** Reports the results of a Kafka transaction's steps, in case its commit throws. */
  public void partialResult(Object results) {
    partialResult = results;
  }

  String op() {
    return text("op");
  }

  Object connection() {
    return field("open".equals(op()) ? "id" : "connection");
  }

  String text(String name) {
    Object value = field(name);
    return value == null || value instanceof String ? (String) value : Json.write(value);
  }

  Step step() {
    String written = fields.containsKey("to") ? "to" : fields.containsKey("text") ? "text" : "value";
    return new Step(op(), key(), text(written), text("from"));
  }
}
