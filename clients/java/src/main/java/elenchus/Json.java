package elenchus;

import java.math.BigInteger;
import java.util.ArrayList;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;

/** Reads and writes JSON, which the JDK cannot. Invalid input throws a runtime exception. */
final class Json {
  private static final String ESCAPES = "\"\\/bfnrt";
  private static final String ESCAPED = "\"\\/\b\f\n\r\t";

  private final String text;
  private int position;

  private Json(String text) {
    this.text = text;
  }

  static Object read(String text) {
    return new Json(text).value();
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
