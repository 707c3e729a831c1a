package elenchus;

import elenchus.Elenchus.Call;
import elenchus.Elenchus.Operation;
import elenchus.Elenchus.Outcome;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Random;
import java.util.SplittableRandom;

/** Keeps the operations of each key, and asks a generator for the next one. */
final class GeneratorPart extends Part {
  private final Elenchus.Generator generator;
  private final Map<Object, List<Operation>> byKey = new HashMap<>();

  GeneratorPart(Elenchus.Generator generator) {
    this.generator = generator;
  }

  static Map<String, Object> fields(Call call) {
    if (call == null || call.f() == null) {
      throw new Stop("an operation or its function is null; use a call such as `new Call(\"list\")`");
    }
    Map<String, Object> fields = new HashMap<>();
    fields.put("f", call.f());
    fields.put("value", asJson(call.value(), "the argument of `" + call.f() + "`"));
    return fields;
  }

  @Override
  Object answer(String op, Map<?, ?> request) throws Exception {
    if (!op.equals("next")) {
      throw new Stop("a generator has no request `" + op + "`; update the library");
    }
    list(request, "completed").forEach(completion -> complete((Map<?, ?>) completion));
    list(request, "retired").forEach(byKey::remove);

    Object key = request.get("key");
    List<Operation> earlier = byKey.computeIfAbsent(key, unused -> new ArrayList<>());
    // The first numbers of a `Random` are nearly the same for similar seeds, so the seed is mixed first.
    Random random = new Random(new SplittableRandom((Long) request.get("seed")).nextLong());
    Call call = generator.generate(random, new ArrayList<>(earlier));
    Map<String, Object> fields = fields(call);
    earlier.add(new Operation(call.f(), key, fields.get("value"), earlier.size(), Outcome.INFO, Elenchus.UNKNOWN));
    return fields;
  }

  private void complete(Map<?, ?> completion) {
    List<Operation> operations = byKey.get(completion.get("key"));
    int number = ((Long) completion.get("number")).intValue();
    Outcome type = Outcome.valueOf(((String) completion.get("type")).toUpperCase(Locale.ROOT));
    Object result = completion.containsKey("result") ? Json.unmodifiable(completion.get("result")) : Elenchus.UNKNOWN;
    operations.set(number, operations.get(number).completed(type, result));
  }
}
