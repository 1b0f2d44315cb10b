import java.time.Duration;
import java.util.List;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;

/** A consumer in a share group. It reports each value of the input, and its next poll accepts the record. */
final class ShareMember implements Application.Part {
    public void run(Application application) {
        try (var consumer = new KafkaShareConsumer<String, String>(application.consumerSettings(this))) {
            consumer.subscribe(List.of(application.input));
            while (application.goesOn()) {
                consumer.poll(Duration.ofMillis(500)).forEach(record -> Application.report(this, record.value()));
            }
        }
    }
}
