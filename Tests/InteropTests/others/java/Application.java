import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Runs several of Kafka's clients in one JVM, over TLS and with a SCRAM login:
 *
 * <pre>Application ADDRESS NAME TOPIC AUTHORITY USER PASSWORD PART...</pre>
 *
 * Each part is the name of a class, and gets a thread. If one throws, the JVM ends with 1. SIGTERM closes them all.
 */
public final class Application {
    interface Part {
        /** Returns, with its clients closed, once the application no longer goes on. */
        void run(Application application) throws Exception;
    }

    /** Milliseconds for a call. The defaults are too short for an outage on a busy machine. */
    static final int PATIENCE = 300_000;

    /** The names of its groups, topics and transactional id begin with this. */
    final String name;
    final String input;
    private final Map<String, Object> connection;
    private volatile boolean goesOn = true;

    private Application(String[] arguments) {
        name = arguments[1];
        input = arguments[2];
        connection = Map.of(
            "bootstrap.servers", arguments[0],
            "security.protocol", "SASL_SSL",
            "ssl.truststore.type", "PEM",
            "ssl.truststore.location", arguments[3],
            "sasl.mechanism", "SCRAM-SHA-256",
            "sasl.jaas.config", "org.apache.kafka.common.security.scram.ScramLoginModule required"
                + " username=\"%s\" password=\"%s\";".formatted(arguments[4], arguments[5]),
            "default.api.timeout.ms", PATIENCE);
    }

    boolean goesOn() {
        return goesOn;
    }

    Map<String, Object> settings() {
        return new HashMap<>(connection);
    }

    Map<String, Object> producerSettings() {
        var settings = settings();
        settings.put("key.serializer", StringSerializer.class);
        settings.put("value.serializer", StringSerializer.class);
        settings.put("enable.idempotence", true);
        settings.put("max.block.ms", PATIENCE);
        settings.put("delivery.timeout.ms", PATIENCE);
        return settings;
    }

    Map<String, Object> consumerSettings(Part part) {
        var settings = settings();
        settings.put("key.deserializer", StringDeserializer.class);
        settings.put("value.deserializer", StringDeserializer.class);
        settings.put("group.id", name + "-" + part.getClass().getName());
        return settings;
    }

    /** Prints a line of the value and the part's name. */
    static void report(Part part, Object value) {
        System.out.println(value + " " + part.getClass().getName());
    }

    static void fail(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
    }

    public static void main(String[] arguments) throws Exception {
        var application = new Application(arguments);
        var threads = new ArrayList<Thread>();
        for (var name : List.of(arguments).subList(6, arguments.length)) {
            var part = (Part) Class.forName(name).getDeclaredConstructor().newInstance();
            threads.add(new Thread(() -> {
                try {
                    part.run(application);
                } catch (Throwable error) {
                    fail(new Exception(name + " has failed", error));
                }
            }));
        }
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            application.goesOn = false;
            try {
                for (var thread : threads) {
                    thread.join();
                }
            } catch (InterruptedException error) {
                fail(error);
            }
        }));
        threads.forEach(Thread::start);
    }
}
