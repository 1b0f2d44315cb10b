import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;

/**
 * Copies NAME-written to NAME-copied exactly once, and reports each value that is committed.
 *
 * It aborts every third transaction on purpose, and one whose member has lost its partition. Any other error ends it.
 */
final class Copier implements Application.Part {
    public void run(Application application) throws InterruptedException {
        var reading = application.consumerSettings(this);
        reading.put("enable.auto.commit", false);
        reading.put("auto.offset.reset", "earliest");
        reading.put("isolation.level", "read_committed");
        var writing = application.producerSettings();
        writing.put("transactional.id", application.name);
        writing.put("transaction.timeout.ms", Application.PATIENCE);
        var source = new TopicPartition(application.name + "-written", 0);
        try (var consumer = new KafkaConsumer<String, String>(reading);
                var producer = new KafkaProducer<String, String>(writing)) {
            producer.initTransactions();
            consumer.subscribe(List.of(source.topic()));
            int transactions = 0;
            while (application.goesOn()) {
                List<ConsumerRecord<String, String>> records = consumer.poll(Duration.ofMillis(500)).records(source);
                if (records.isEmpty()) {
                    continue;
                }
                producer.beginTransaction();
                records.forEach(record -> producer.send(new ProducerRecord<>(application.name + "-copied", record.value())));
                boolean commits = ++transactions % 3 != 0;
                var next = new OffsetAndMetadata(records.get(records.size() - 1).offset() + 1);
                try {
                    producer.sendOffsetsToTransaction(Map.of(source, next), consumer.groupMetadata());
                } catch (CommitFailedException error) {
                    error.printStackTrace();
                    commits = false;
                }
                // An abort drops what is not sent yet, and these records are to reach the log.
                producer.flush();
                // Most accidents then happen while a transaction is open.
                Thread.sleep(100);
                if (commits) {
                    producer.commitTransaction();
                    records.forEach(record -> Application.report(this, record.value()));
                } else {
                    producer.abortTransaction();
                    consumer.seek(source, records.get(0).offset());
                }
            }
        }
    }
}
