package elenchus;

/** A get, put, cas, append or delete in a transaction. {@code value} is what it writes. */
public record Step(String op, String key, String value, String expected) {}
