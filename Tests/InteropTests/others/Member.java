import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Java's consumer in a group: Member ADDRESS GROUP TOPIC. It prints each value, and leaves on SIGTERM. */
public class Member {
    private static volatile boolean goesOn = true;

    public static void main(String[] arguments) {
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", arguments[0], "group.id", arguments[1], "auto.offset.reset", "earliest");
        var closed = new java.util.concurrent.Semaphore(0);
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            goesOn = false;
            closed.acquireUninterruptibly();
        }));
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(arguments[2]));
            while (goesOn) {
                consumer.poll(Duration.ofMillis(500)).forEach(record -> System.out.println(record.value()));
            }
        } finally {
            closed.release();
        }
    }
}
