import java.util.UUID;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;

/** An idempotent producer. It writes to NAME-written without waiting, and reports each value that is acknowledged. */
final class Writer implements Application.Part {
    public void run(Application application) throws InterruptedException {
        var settings = application.producerSettings();
        settings.put("compression.type", "lz4");
        var run = UUID.randomUUID().toString().substring(0, 8);
        try (var producer = new KafkaProducer<String, String>(settings)) {
            for (int number = 0; application.goesOn(); number++) {
                var value = run + "-" + number;
                producer.send(new ProducerRecord<>(application.name + "-written", value), (metadata, error) -> {
                    if (error != null) {
                        Application.fail(error);
                    }
                    Application.report(this, value);
                });
                Thread.sleep(25);
            }
        }
    }
}
