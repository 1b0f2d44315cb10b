import java.time.Duration;
import java.util.List;
import org.apache.kafka.clients.consumer.KafkaConsumer;

/** A consumer in a group. It reports each value of the input, and commits automatically. */
abstract class Member implements Application.Part {
    abstract String protocol();

    public void run(Application application) {
        var settings = application.consumerSettings(this);
        settings.put("group.protocol", protocol());
        settings.put("auto.offset.reset", "earliest");
        settings.put("auto.commit.interval.ms", 1000);
        try (var consumer = new KafkaConsumer<String, String>(settings)) {
            consumer.subscribe(List.of(application.input));
            while (application.goesOn()) {
                consumer.poll(Duration.ofMillis(500)).forEach(record -> Application.report(this, record.value()));
            }
        }
    }
}

final class ClassicMember extends Member {
    String protocol() {
        return "classic";
    }
}

/** KIP-848. */
final class ConsumerMember extends Member {
    String protocol() {
        return "consumer";
    }
}
