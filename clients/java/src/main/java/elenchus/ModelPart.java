package elenchus;

import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;

/** Numbers a model's states and operations, and applies its step function to them. */
final class ModelPart<S> extends Part {
  private record Defined(String f, Object argument, Object result, Object partial) {}

  /** A state, and its contents at the time when it got its number. */
  private record Numbered<S>(S state, Object contents, int number) {
    boolean hasChanged() {
      return !Contents.of(state).equals(contents);
    }
  }

  /** What {@link Object#toString} prints, as in {@code Seat@1b6d3586}. */
  private static final Pattern IDENTITY = Pattern.compile("[\\w;]@[0-9a-f]{4,8}\\b");

  /** The partial result of the operation in the current step. */
  static volatile Object partial;

  private final List<S> initial;
  private final Elenchus.NondeterministicModel<S> model;
  private final Elenchus.KeyFunction keyFunction;
  private final List<Defined> operations = new ArrayList<>();
  private final List<Numbered<S>> states = new ArrayList<>();
  private Map<Object, Numbered<S>> byContents = new HashMap<>();

  ModelPart(List<S> initial, Elenchus.NondeterministicModel<S> model, Elenchus.KeyFunction keyFunction) {
    this.initial = initial;
    this.model = model;
    this.keyFunction = keyFunction;
  }

  @Override
  Object answer(String op, Map<?, ?> request) throws Exception {
    // This is not in the constructor, so that an unsupported initial state is reported like any other.
    if (states.isEmpty()) {
      initial.forEach(this::number);
    }
    return switch (op) {
      case "reset" -> reset();
      case "define" -> define(list(request, "operations"));
      case "step" -> step(list(request, "states"), list(request, "operations"));
      case "show" -> show(list(request, "states"), list(request, "operations"));
      case "keys" -> keys(list(request, "operations"));
      default -> throw new Stop("a model has no request `" + op + "`; update the library");
    };
  }

  private List<Integer> reset() {
    if (states.stream().limit(initial.size()).anyMatch(Numbered::hasChanged)) {
      throw new Stop("`step` has changed the initial state; return a changed copy instead");
    }
    operations.clear();
    states.clear();
    // `clear` would take as long as the largest key so far, for every key.
    byContents = new HashMap<>();
    return initial.stream().map(this::number).toList();
  }

  private Void define(List<?> definitions) {
    for (Object definition : definitions) {
      Map<?, ?> fields = (Map<?, ?>) definition;
      Object result = fields.containsKey("result") ? Json.unmodifiable(fields.get("result")) : Elenchus.UNKNOWN;
      if ("refused".equals(fields.get("type"))) {
        result = new Elenchus.Refused(result);
      }
      Object argument = Json.unmodifiable(fields.get("value"));
      operations.add(new Defined((String) fields.get("f"), argument, result, Json.unmodifiable(fields.get("partial"))));
    }
    return null;
  }

  private List<Object> step(List<?> stateNumbers, List<?> operationNumbers) throws Exception {
    List<Object> answers = new ArrayList<>(stateNumbers.size());
    for (int position = 0; position < stateNumbers.size(); position++) {
      begin(position);
      answers.add(step(item(states, stateNumbers.get(position)), item(operations, operationNumbers.get(position))));
    }
    return answers;
  }

  private Object step(Numbered<S> before, Defined operation) throws Exception {
    partial = operation.partial;
    Collection<? extends S> after = model.step(before.state, operation.f, operation.argument, operation.result);
    if (before.hasChanged()) {
      throw new Stop("`step` has changed its state; return a changed copy instead");
    }
    if (after == null || after.isEmpty()) {
      return null;
    }
    List<Integer> numbers = new ArrayList<>(after.size());
    for (S state : after) {
      if (state != null) {
        numbers.add(state == before.state ? before.number : number(state));
      }
    }
    return numbers.size() == 1 ? numbers.get(0) : numbers;
  }

  private int number(S state) {
    return byContents.computeIfAbsent(Contents.of(state), contents -> {
      Numbered<S> numbered = new Numbered<>(state, contents, states.size());
      states.add(numbered);
      return numbered;
    }).number;
  }

  private Map<String, Object> show(List<?> stateNumbers, List<?> operationNumbers) {
    List<String> texts = new ArrayList<>();
    for (Object number : stateNumbers) {
      Numbered<S> shown = item(states, number);
      String text = String.valueOf(shown.state);
      // The error about a changed state should show what it was before.
      texts.add(shown.hasChanged() || IDENTITY.matcher(text).find() ? shown.contents.toString() : text);
    }
    return Map.of("states", texts, "operations", Collections.nCopies(operationNumbers.size(), null));
  }

  private List<Object> keys(List<?> operationNumbers) throws Exception {
    List<Object> keys = new ArrayList<>();
    for (Object number : operationNumbers) {
      begin(keys.size());
      Defined operation = item(operations, number);
      keys.add(asJson(keyFunction.key(operation.f, operation.argument), "the key"));
    }
    return keys;
  }

  private static <T> T item(List<T> items, Object number) {
    return items.get(((Long) number).intValue());
  }
}
