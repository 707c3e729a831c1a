package elenchus;

import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.regex.Pattern;

/** The requests that a class implements. */
final class Methods {
  private interface Call {
    Object call(Client client, Request request) throws Throwable;
  }

  private static final Set<String> NOT_REQUESTS = Set.of("close", "survivesInfo");
  private static final Pattern INTEGER = Pattern.compile("0|-?[1-9][0-9]{0,18}");

  private final Map<String, Call> calls = new TreeMap<>();

  Methods(Class<? extends Client> type) {
    for (Method standard : Client.class.getMethods()) {
      if (!NOT_REQUESTS.contains(standard.getName()) && overrides(type, standard)) {
        calls.put(standard.getName(), Methods::callStandard);
      }
    }
    for (Method method : type.getMethods()) {
      if (List.of(method.getParameterTypes()).equals(List.of(Request.class))) {
        // The class itself need not be public.
        method.setAccessible(true);
        String name = method.getName().replaceAll("([a-z0-9])([A-Z])", "$1-$2");
        calls.put(name.toLowerCase(Locale.ROOT), (client, request) -> invoke(method, client, request));
      }
    }
    for (Method own : type.getDeclaredMethods()) {
      rejectNearMiss(own);
    }
  }

  /** The request would silently go untested. */
  private void rejectNearMiss(Method own) {
    for (Method standard : Client.class.getMethods()) {
      String name = standard.getName();
      boolean isMissing = !NOT_REQUESTS.contains(name) && !calls.containsKey(name);
      if (isMissing && name.equalsIgnoreCase(own.getName()) && !Modifier.isPrivate(own.getModifiers())) {
        throw new IllegalArgumentException(own + " must be private, or override " + standard);
      }
    }
  }

  Set<String> names() {
    return calls.keySet();
  }

  Object call(Client client, Request request) throws Throwable {
    Call call = calls.get(request.op());
    if (call == null) {
      throw new FailedException("the client does not implement `" + request.op() + "`");
    }
    return call.call(client, request);
  }

  private static boolean overrides(Class<?> type, Method standard) {
    try {
      return !type.getMethod(standard.getName(), standard.getParameterTypes()).equals(standard);
    } catch (NoSuchMethodException impossible) {
      throw new AssertionError(impossible);
    }
  }

  private static Object invoke(Method method, Client client, Request request) throws Throwable {
    try {
      return method.invoke(client, request);
    } catch (InvocationTargetException wrapped) {
      throw wrapped.getCause();
    }
  }

  private static Object callStandard(Client client, Request request) throws Exception {
    try {
      return switch (request.op()) {
        case "get" -> stored(client.get(request.key()));
        case "peek" -> stored(client.peek(request.key()));
        case "txn" -> client.txn(steps(request)).stream().map(Methods::stored).toList();
        case "lock" -> client.lock(request.key(), time(request, "ttl_ms"), time(request, "wait_ms"));
        case "leader" -> client.leader();
        case "digest" -> client.digest();
        case "members" -> client.members();
        default -> {
          write(client, request.step());
          yield null;
        }
      };
    } catch (RefusedException refusal) {
      throw new RefusedException(stored(refusal.found));
    }
  }

  private static void write(Client client, Step step) throws Exception {
    switch (step.op()) {
      case "put" -> client.put(step.key(), step.value());
      case "append" -> client.append(step.key(), step.value());
      case "delete" -> client.delete(step.key());
      case "unlock" -> client.unlock(step.key());
      case "cas" -> {
        if (!client.cas(step.key(), step.expected(), step.value())) {
          throw new RefusedException();
        }
      }
      default -> throw new AssertionError(step.op());
    }
  }

  private static List<Step> steps(Request request) {
    List<?> requests = (List<?>) request.field("requests");
    return requests.stream().map(fields -> new Request((Map<?, ?>) fields).step()).toList();
  }

  private static Duration time(Request request, String field) {
    return Duration.ofMillis((Long) request.field(field));
  }

  /** Turns text back into the number that it was written as. */
  private static Object stored(Object value) {
    if (value instanceof byte[] bytes) {
      return stored(new String(bytes, StandardCharsets.UTF_8));
    }
    if (value instanceof String text && INTEGER.matcher(text).matches() && Json.read(text) instanceof Long number) {
      return number;
    }
    return value;
  }
}
