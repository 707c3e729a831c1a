package elenchus.agent;

import java.util.List;
import java.util.StringJoiner;
import java.util.stream.Collectors;

/** A JSON object of strings, integers, lists and objects. */
final class Json {
    private final StringJoiner fields = new StringJoiner(",", "{", "}");

    /** Adds a field, unless its value is null. */
    Json put(String name, Object value) {
        if (value != null) {
            fields.add(quote(name) + ":" + encode(value));
        }
        return this;
    }

    @Override
    public String toString() {
        return fields.toString();
    }

    private static String encode(Object value) {
        if (value instanceof List<?> list) {
            return list.stream().map(Json::encode).collect(Collectors.joining(",", "[", "]"));
        }
        return value instanceof String text ? quote(text) : value.toString();
    }

    private static String quote(String text) {
        StringBuilder quoted = new StringBuilder("\"");
        for (char character : text.toCharArray()) {
            if (character < ' ' || character == '"' || character == '\\') {
                quoted.append("\\u%04x".formatted((int) character));
            } else {
                quoted.append(character);
            }
        }
        return quoted.append('"').toString();
    }
}
