package elenchus;

import java.lang.reflect.Array;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.BitSet;
import java.util.Collection;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.Spliterator;
import java.util.StringJoiner;
import java.util.UUID;

/**
 * An immutable copy of a state. Two copies are equal if the states have the same contents.
 *
 * <p>A state's own {@code equals} is not used. It may be missing or skip a field, and it cannot show
 * that the state has changed.
 */
final class Contents {
  private enum Kind { SEQUENCE, SET, ORDERED_SET, MAP, ORDERED_MAP, ENTRY }

  private interface Copier {
    Object copy(Object value, int depth) throws IllegalAccessException;
  }

  private static final int DEPTH_MAX = 1000;
  private static final Set<Class<?>> SCALARS = Set.of(
      String.class, Boolean.class, Character.class, Byte.class, Short.class, Integer.class, Long.class, Float.class,
      Double.class, BigInteger.class, BigDecimal.class, UUID.class, Class.class);
  private static final Comparator<Object> BY_HASH = Comparator.comparingInt(Objects::hashCode);
  private static final ClassValue<Copier> COPIERS = new ClassValue<>() {
    @Override
    protected Copier computeValue(Class<?> type) {
      return copier(type);
    }
  };

  /** A {@link Kind}, or the class whose fields the items are. */
  private final Object kind;
  private final Object[] items;
  private final int hash;

  private Contents(Object kind, Object... items) {
    this.kind = kind;
    this.items = items;
    if (isUnordered()) {
      Arrays.sort(items, BY_HASH);
    }
    // With the usual factor of 31, many lists of small numbers would collide.
    int mixed = items.length;
    for (Object item : items) {
      mixed = Integer.rotateLeft((mixed + Objects.hashCode(item)) * 0x9e3779b1, 15);
    }
    hash = mixed;
  }

  /** Returns a copy of the state, or the state itself if it is a scalar. */
  static Object of(Object state) {
    try {
      return copy(state, 0);
    } catch (IllegalAccessException impossible) {
      throw new AssertionError(impossible);
    }
  }

  private static Object copy(Object value, int depth) throws IllegalAccessException {
    if (value == null || value instanceof Long || value instanceof String) {
      return value;
    }
    if (depth > DEPTH_MAX) {
      throw new Part.Stop("a " + value.getClass().getTypeName() + " in the state contains itself, or is more than "
          + DEPTH_MAX + " levels deep; remove the cycle, and declare nested classes `static`");
    }
    return COPIERS.get(value.getClass()).copy(value, depth + 1);
  }

  private static Copier copier(Class<?> type) {
    if (SCALARS.contains(type) || Enum.class.isAssignableFrom(type) || type.getPackageName().equals("java.time")) {
      return (value, depth) -> value;
    }
    if (type.isArray()) {
      return Contents::copyArray;
    }
    if (type == Optional.class) {
      return (value, depth) -> new Contents(type, copy(((Optional<?>) value).orElse(null), depth));
    }
    if (type == BitSet.class) {
      return (value, depth) -> ((BitSet) value).clone();
    }
    if (type == StringBuilder.class) {
      return (value, depth) -> value.toString();
    }
    if (Map.Entry.class.isAssignableFrom(type) && isBuiltIn(type)) {
      return (value, depth) -> copyEntry((Map.Entry<?, ?>) value, depth);
    }
    if (Map.class.isAssignableFrom(type)) {
      return withOwnFields(type, (value, depth) -> copyMap((Map<?, ?>) value, depth));
    }
    if (Set.class.isAssignableFrom(type)) {
      return withOwnFields(type, (value, depth) -> {
        Set<?> set = (Set<?>) value;
        return copyItems(isOrdered(set) ? Kind.ORDERED_SET : Kind.SET, set.toArray(), depth);
      });
    }
    if (Collection.class.isAssignableFrom(type)) {
      return withOwnFields(type, (value, depth) -> copyItems(Kind.SEQUENCE, ((Collection<?>) value).toArray(), depth));
    }
    Class<?> base = builtInBase(type);
    if (type == base || base != Object.class && base != Record.class) {
      throw unsupported(type);
    }
    return fieldCopier(type);
  }

  /**
   * A subclass of a complete collection, such as {@code HashMap}, may add to its contents. The fields
   * of any other collection only implement it.
   */
  private static Copier withOwnFields(Class<?> type, Copier elements) {
    Class<?> base = builtInBase(type);
    if (type == base || base == Object.class || Modifier.isAbstract(base.getModifiers())) {
      return elements;
    }
    Copier fields = fieldCopier(type);
    return (value, depth) -> new Contents(Kind.SEQUENCE, elements.copy(value, depth), fields.copy(value, depth));
  }

  private static Copier fieldCopier(Class<?> type) {
    List<Field> fields = fields(type);
    for (Field field : fields) {
      if (!field.trySetAccessible()) {
        throw unsupported(type);
      }
    }
    return (value, depth) -> {
      Object[] items = new Object[fields.size()];
      for (int index = 0; index < items.length; index++) {
        items[index] = copy(fields.get(index).get(value), depth);
      }
      return new Contents(type, items);
    };
  }

  private static List<Field> fields(Class<?> type) {
    List<Field> fields = new ArrayList<>();
    for (Class<?> owner = type; !isBuiltIn(owner); owner = owner.getSuperclass()) {
      for (Field field : owner.getDeclaredFields()) {
        if (!Modifier.isStatic(field.getModifiers()) && !Modifier.isTransient(field.getModifiers())) {
          fields.add(field);
        }
      }
    }
    return fields;
  }

  private static Contents copyArray(Object array, int depth) throws IllegalAccessException {
    Object[] items = new Object[Array.getLength(array)];
    for (int index = 0; index < items.length; index++) {
      items[index] = copy(Array.get(array, index), depth);
    }
    return new Contents(Kind.SEQUENCE, items);
  }

  private static Contents copyItems(Kind kind, Object[] items, int depth) throws IllegalAccessException {
    for (int index = 0; index < items.length; index++) {
      items[index] = copy(items[index], depth);
    }
    return new Contents(kind, items);
  }

  private static Contents copyMap(Map<?, ?> map, int depth) throws IllegalAccessException {
    Object[] entries = new Object[map.size()];
    int index = 0;
    for (Map.Entry<?, ?> entry : map.entrySet()) {
      entries[index++] = copyEntry(entry, depth);
    }
    return new Contents(isOrdered(map.entrySet()) ? Kind.ORDERED_MAP : Kind.MAP, entries);
  }

  private static Contents copyEntry(Map.Entry<?, ?> entry, int depth) throws IllegalAccessException {
    return new Contents(Kind.ENTRY, copy(entry.getKey(), depth), copy(entry.getValue(), depth));
  }

  /** A model of an LRU cache, for example, depends on the order of its {@code LinkedHashMap}. */
  private static boolean isOrdered(Set<?> set) {
    return set.size() > 1 && set.spliterator().hasCharacteristics(Spliterator.ORDERED);
  }

  /** Returns whether the class is the JDK's, whose fields cannot be read. */
  private static boolean isBuiltIn(Class<?> type) {
    return type.getClassLoader() == null || type.getClassLoader() == ClassLoader.getPlatformClassLoader();
  }

  private static Class<?> builtInBase(Class<?> type) {
    return isBuiltIn(type) ? type : builtInBase(type.getSuperclass());
  }

  private static Part.Stop unsupported(Class<?> type) {
    return new Part.Stop(
        "a state cannot contain a " + type.getName() + "; use records, collections, arrays, strings and numbers");
  }

  private boolean isUnordered() {
    return kind == Kind.SET || kind == Kind.MAP;
  }

  /** Counts the items, because a set can have several with the same contents if their class has no {@code equals}. */
  private Map<Object, Integer> counts() {
    Map<Object, Integer> counts = new HashMap<>();
    for (Object item : items) {
      counts.merge(item, 1, Integer::sum);
    }
    return counts;
  }

  @Override
  public boolean equals(Object object) {
    if (!(object instanceof Contents other) || hash != other.hash || kind != other.kind) {
      return false;
    }
    // Sorting leaves items with the same hash in any order.
    return Arrays.equals(items, other.items) || isUnordered() && counts().equals(other.counts());
  }

  @Override
  public int hashCode() {
    return hash;
  }

  @Override
  public String toString() {
    if (kind == Kind.ENTRY) {
      return items[0] + "=" + items[1];
    }
    if (kind instanceof Class<?> type) {
      List<Field> fields = fields(type);
      StringJoiner text = new StringJoiner(", ", type.getSimpleName() + "[", "]");
      for (int index = 0; index < items.length; index++) {
        text.add((fields.isEmpty() ? "" : fields.get(index).getName() + "=") + items[index]);
      }
      return text.toString();
    }
    String text = Arrays.toString(items);
    return kind == Kind.SEQUENCE ? text : "{" + text.substring(1, text.length() - 1) + "}";
  }
}
