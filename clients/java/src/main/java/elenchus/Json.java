package elenchus;

import java.math.BigDecimal;
import java.math.BigInteger;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.StringJoiner;

/** Reads and writes JSON, which the JDK cannot. Invalid input throws a runtime exception. */
final class Json {
  private static final String ESCAPES = "\"\\/bfnrt";
  private static final String ESCAPED = "\"\\/\b\f\n\r\t";
  private static final int LONG_DIGITS = 18;

  private final String text;
  private int position;

  private Json(String text) {
    this.text = text;
  }

  static Object read(String text) {
    return new Json(text).value();
  }

  /** Reads text from outside Elenchus, which may be cut off, or go on after its value. */
  static Object readAll(String text) {
    Json json = new Json(text);
    try {
      Object value = json.value();
      if (!text.substring(json.position).isBlank()) {
        throw new IllegalArgumentException("expected the end at " + json.position);
      }
      return value;
    } catch (IndexOutOfBoundsException | IllegalArgumentException error) {
      throw new IllegalArgumentException("not JSON: " + text, error);
    }
  }

  /** Returns a copy that cannot be changed at any depth. */
  static Object unmodifiable(Object value) {
    if (value instanceof List<?> items) {
      return items.stream().map(Json::unmodifiable).toList();
    }
    if (value instanceof Map<?, ?> fields) {
      Map<Object, Object> copy = new LinkedHashMap<>();
      fields.forEach((key, item) -> copy.put(key, unmodifiable(item)));
      return Collections.unmodifiableMap(copy);
    }
    return value;
  }

  /** Returns whether a value that was read is the same as one that could be written. */
  static boolean same(Object read, Object other) {
    if (Objects.equals(read, other)) {
      return true;
    }
    if (read instanceof Number number && other instanceof Number otherNumber) {
      return new BigDecimal(write(number)).compareTo(new BigDecimal(write(otherNumber))) == 0;
    }
    if (read instanceof List<?> items && other instanceof Collection<?> otherItems) {
      Iterator<?> others = otherItems.iterator();
      return items.size() == otherItems.size() && items.stream().allMatch(item -> same(item, others.next()));
    }
    if (read instanceof Map<?, ?> fields && other instanceof Map<?, ?> otherFields) {
      return fields.size() == otherFields.size() && otherFields.entrySet().stream().allMatch(field -> {
        String name = String.valueOf(field.getKey());
        return fields.containsKey(name) && same(fields.get(name), field.getValue());
      });
    }
    return read instanceof String string && other instanceof CharSequence otherText && string.contentEquals(otherText);
  }

  static String write(Object value) {
    if (value instanceof CharSequence string) {
      return quote(string);
    }
    if (value instanceof Collection<?> items) {
      StringJoiner array = new StringJoiner(",", "[", "]");
      items.forEach(item -> array.add(write(item)));
      return array.toString();
    }
    if (value instanceof Map<?, ?> fields) {
      StringJoiner object = new StringJoiner(",", "{", "}");
      fields.forEach((key, item) -> object.add(quote(String.valueOf(key)) + ":" + write(item)));
      return object.toString();
    }
    boolean isFinite = value instanceof Number number && Double.isFinite(number.doubleValue());
    if (isFinite || value == null || value instanceof Boolean) {
      return String.valueOf(value);
    }
    throw new IllegalArgumentException(value.getClass().getName() + " " + value);
  }

  private static String quote(CharSequence string) {
    StringBuilder quoted = new StringBuilder("\"");
    for (int index = 0; index < string.length(); index++) {
      char next = string.charAt(index);
      if (next < ' ') {
        quoted.append(String.format("\\u%04x", (int) next));
      } else {
        quoted.append(next == '"' || next == '\\' ? "\\" : "").append(next);
      }
    }
    return quoted.append('"').toString();
  }

  private Object value() {
    if (skip("{")) {
      Map<Object, Object> fields = new LinkedHashMap<>();
      while (!skip("}")) {
        expect(fields.isEmpty() ? "" : ",");
        Object key = value();
        expect(":");
        fields.put(key, value());
      }
      return fields;
    }
    if (skip("[")) {
      List<Object> items = new ArrayList<>();
      while (!skip("]")) {
        expect(items.isEmpty() ? "" : ",");
        items.add(value());
      }
      return items;
    }
    return skip("\"") ? string() : literal();
  }

  private String string() {
    StringBuilder string = new StringBuilder();
    for (char next = text.charAt(position++); next != '"'; next = text.charAt(position++)) {
      string.append(next == '\\' ? escaped() : next);
    }
    return string.toString();
  }

  private char escaped() {
    char kind = text.charAt(position++);
    if (kind != 'u') {
      return ESCAPED.charAt(ESCAPES.indexOf(kind));
    }
    position += 4;
    return (char) Integer.parseInt(text, position - 4, position, 16);
  }

  private Object literal() {
    int start = position;
    while (position < text.length() && ",]}".indexOf(text.charAt(position)) < 0) {
      position++;
    }
    String word = text.substring(start, position).strip();
    return switch (word) {
      case "null" -> null;
      case "true", "false" -> Boolean.valueOf(word);
      default -> number(word);
    };
  }

  private static Number number(String word) {
    if (word.contains(".") || word.contains("e") || word.contains("E")) {
      return Double.valueOf(word);
    }
    if (word.length() <= LONG_DIGITS) {
      return Long.valueOf(word);
    }
    BigInteger integer = new BigInteger(word);
    return integer.bitLength() < Long.SIZE ? Long.valueOf(integer.longValue()) : integer;
  }

  private boolean skip(String token) {
    while (text.charAt(position) <= ' ') {
      position++;
    }
    boolean isNext = text.startsWith(token, position);
    position += isNext ? token.length() : 0;
    return isNext;
  }

  private void expect(String token) {
    if (!skip(token)) {
      throw new IllegalArgumentException("expected " + token + " at " + position);
    }
  }
}
