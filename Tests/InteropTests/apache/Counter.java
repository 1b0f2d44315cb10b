import java.io.FileReader;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Produced;

/** Counter PROPERTIES: for each record of "plain", writes to "counts" how many have had its key. */
public class Counter {
    public static void main(String[] arguments) throws Exception {
        var settings = new Properties();
        settings.load(new FileReader(arguments[0]));
        var text = Serdes.String();
        var builder = new StreamsBuilder();
        // A key is in all partitions of the input. groupBy, unlike groupByKey, adds a repartition topic.
        builder.stream("plain", Consumed.with(text, text))
            .groupBy((key, value) -> key, Grouped.with(text, text))
            .count()
            .toStream()
            .mapValues(count -> count.toString())
            .to("counts", Produced.with(text, text));
        var streams = new KafkaStreams(builder.build(), settings);
        streams.setStateListener((now, before) -> {
            if (now == KafkaStreams.State.ERROR) {
                Runtime.getRuntime().halt(1);
            }
        });
        streams.start();
    }
}
