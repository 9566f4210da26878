package app;

import com.fasterxml.jackson.databind.ObjectMapper;
import io.dapr.actors.*;
import io.dapr.actors.client.*;
import io.dapr.actors.runtime.*;
import io.dapr.utils.TypeRef;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import reactor.core.publisher.Mono;

/**
 * Counter: an actor written with Dapr's Java SDK. {@code serve} hosts it. {@code client} reads calls from its input, a line
 * METHOD ID [ARG] for each, and prints a line of JSON for the answer: {"result": ...} or {"error": "..."}.
 */
@SpringBootApplication
public class CounterApp {
  public record Seen(int reminded, int ticks, Map<String, String> note) {}

  @ActorType(name = "Counter")
  public interface Counter {
    @ActorMethod(name = "Increment") int increment(int by);
    @ActorMethod(name = "Get") int get();
    @ActorMethod(name = "Remind") void remind(int ms);
    @ActorMethod(name = "Tick") void tick(int ms);
    @ActorMethod(name = "Stop") void stop();
    @ActorMethod(name = "Seen") Seen seen();
    @ActorMethod(name = "Fail") void fail();
    @ActorMethod(name = "Relay", returns = Integer.class) Mono<Integer> relay(String id);
    void onTick(String data);
  }

  public static class CounterActor extends AbstractActor implements Counter, Remindable<Map<String, String>> {
    private static final ActorClient CLIENT = new ActorClient();

    public CounterActor(ActorRuntimeContext<CounterActor> context, ActorId id) {
      super(context, id);
    }

    private int read(String key) {
      return getActorStateManager().contains(key).block() ? getActorStateManager().get(key, Integer.class).block() : 0;
    }

    private int add(String key, int by) {
      int now = read(key) + by;
      getActorStateManager().set(key, now).block();
      return now;
    }

    @Override public int increment(int by) { return add("count", by); }
    @Override public int get() { return read("count"); }
    @Override public void fail() { throw new IllegalStateException("the counter is broken"); }
    @Override public void onTick(String data) { add("ticks", 1); }

    @Override public void remind(int ms) {
      registerReminder("r", Map.of("note", "hello"), Duration.ofMillis(ms), Duration.ofMillis(ms)).block();
    }

    @Override public void tick(int ms) {
      registerActorTimer("t", "onTick", "tock", Duration.ofMillis(ms), Duration.ofMillis(ms)).block();
    }

    @Override public void stop() {
      unregisterReminder("r").then(unregisterTimer("t")).block();
    }

    @Override public Seen seen() {
      Map<String, String> note = getActorStateManager().contains("note").block()
          ? getActorStateManager().get("note", getStateType()).block() : null;
      return new Seen(read("reminded"), read("ticks"), note);
    }

    @Override public Mono<Integer> relay(String id) {
      return Mono.fromCallable(() -> proxy(CLIENT, id).increment(1));
    }

    @Override public TypeRef<Map<String, String>> getStateType() { return new TypeRef<>() {}; }

    @Override public Mono<Void> receiveReminder(String name, Map<String, String> data, Duration due, Duration period) {
      return Mono.fromCallable(() -> add("reminded", 1)).then(getActorStateManager().set("note", data));
    }
  }

  static Counter proxy(ActorClient client, String id) {
    return new ActorProxyBuilder<>(Counter.class, client).build(new ActorId(id));
  }

  static Object call(Counter c, String method, String arg) {
    return switch (method) {
      case "Increment" -> c.increment(Integer.parseInt(arg));
      case "Get" -> c.get();
      case "Remind" -> { c.remind(Integer.parseInt(arg)); yield null; }
      case "Tick" -> { c.tick(Integer.parseInt(arg)); yield null; }
      case "Stop" -> { c.stop(); yield null; }
      case "Seen" -> c.seen();
      case "Fail" -> { c.fail(); yield null; }
      case "Relay" -> c.relay(arg).block();
      default -> throw new IllegalArgumentException("no such method: " + method);
    };
  }

  public static void main(String[] args) throws Exception {
    if (args[0].equals("serve")) {
      ActorRuntime.getInstance().getConfig()
          .setActorIdleTimeout(Duration.ofSeconds(5)).setActorScanInterval(Duration.ofSeconds(1));
      ActorRuntime.getInstance().registerActor(CounterActor.class);
      SpringApplication.run(CounterApp.class, "--server.port=" + System.getenv("APP_PORT"));
      return;
    }
    ObjectMapper json = new ObjectMapper();
    try (ActorClient client = new ActorClient()) {
      BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
      for (String line = input.readLine(); line != null; line = input.readLine()) {
        String[] words = line.split(" ");
        Map<String, Object> answer = new HashMap<>();
        try {
          answer.put("result", call(proxy(client, words[1]), words[0], words.length > 2 ? words[2] : null));
        } catch (RuntimeException error) {
          answer.put("error", String.valueOf(error.getMessage()));
        }
        System.out.println(json.writeValueAsString(answer));
      }
    }
  }
}
