import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.Suppressed;
import org.apache.kafka.streams.kstream.TimeWindows;

/**
 * The jobs of Embedded/MeasuredJob.swift in Kafka Streams, exactly once, with its RocksDB stores.
 *
 * <p>Arguments: JOB SERVERS INPUT OUTPUTS DIRECTORY RECORDS. It runs the job once for each of the
 * outputs, which are separated by commas. It prints the processor seconds of the last pass, and its peak
 * kilobytes.
 */
public final class StreamsJobs {
    private final CountDownLatch unhandled;

    private StreamsJobs(int records) {
        unhandled = new CountDownLatch(records);
    }

    public static void main(String[] arguments) throws Exception {
        double seconds = 0;
        for (String output : arguments[3].split(",")) {
            double began = processorSeconds();
            StreamsJobs pass = new StreamsJobs(Integer.parseInt(arguments[5]));
            StreamsBuilder builder = new StreamsBuilder();
            pass.results(arguments[0], builder, arguments[2]).to(output);
            pass.run(builder, settings(arguments[1], output, arguments[4]));
            seconds = processorSeconds() - began;
        }
        System.out.println(seconds + " " + peakKilobytes());
    }

    private KStream<String, String> results(String job, StreamsBuilder builder, String input) {
        KStream<String, String> records = builder.stream(input);
        return switch (job) {
            case "count" -> count(records, Duration.ZERO);
            case "rekeyed-count" ->
                count(records.selectKey((key, value) -> "new-" + key).repartition(), Duration.ofMinutes(10));
            case "join" -> join(records, builder.stream(input + "-right"));
            default -> throw new IllegalArgumentException("there is no job " + job);
        };
    }

    /** It has final results only, as windows in Apus have. */
    private KStream<String, String> count(KStream<String, String> records, Duration grace) {
        return counted(records)
            .groupByKey(Grouped.with(Serdes.String(), Serdes.String()))
            .windowedBy(TimeWindows.ofSizeAndGrace(Duration.ofMinutes(1), grace))
            .count()
            .suppress(Suppressed.untilWindowCloses(Suppressed.BufferConfig.unbounded()))
            .toStream()
            .map((window, count) -> KeyValue.pair(window.key(), count.toString()));
    }

    private KStream<String, String> join(KStream<String, String> left, KStream<String, String> right) {
        return counted(left).join(
            counted(right),
            (first, second) -> Long.toString(Long.parseLong(first) + Long.parseLong(second)),
            JoinWindows.ofTimeDifferenceWithNoGrace(Duration.ofSeconds(10)));
    }

    private KStream<String, String> counted(KStream<String, String> records) {
        return records.peek((key, value) -> unhandled.countDown());
    }

    /** Closing commits what has been handled. */
    private void run(StreamsBuilder builder, Properties settings) throws InterruptedException {
        try (KafkaStreams streams = new KafkaStreams(builder.build(), settings)) {
            streams.setUncaughtExceptionHandler(error -> {
                error.printStackTrace();
                Runtime.getRuntime().halt(1);
                return null;
            });
            streams.start();
            unhandled.await();
        }
    }

    /** It commits as often as a job of Apus does. */
    private static Properties settings(String servers, String name, String directory) {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", servers);
        settings.put("application.id", name);
        settings.put("state.dir", directory);
        settings.put("processing.guarantee", "exactly_once_v2");
        settings.put("default.key.serde", Serdes.StringSerde.class);
        settings.put("default.value.serde", Serdes.StringSerde.class);
        settings.put("commit.interval.ms", 200);
        settings.put("statestore.cache.max.bytes", 32 << 20);
        settings.put("producer.batch.size", 256 << 10);
        settings.put("enable.metrics.push", false);
        return settings;
    }

    /** Of the whole process, except the compiler's threads, which go on working long after the start. */
    private static double processorSeconds() throws IOException {
        long nanoseconds = ProcessHandle.current().info().totalCpuDuration().orElseThrow().toNanos();
        for (String thread : new File("/proc/self/task").list()) {
            Path folder = Path.of("/proc/self/task", thread);
            try {
                if (Files.readString(folder.resolve("comm")).contains("CompilerThre")) {
                    nanoseconds -= Long.parseLong(Files.readString(folder.resolve("schedstat")).split(" ")[0]);
                }
            } catch (IOException error) {
                // A thread that has just ended was not the compiler's.
                if (Files.exists(folder)) throw error;
            }
        }
        return nanoseconds / 1e9;
    }

    private static String peakKilobytes() throws IOException {
        return Files.readAllLines(Path.of("/proc/self/status")).stream()
            .filter(line -> line.startsWith("VmHWM:"))
            .findFirst()
            .orElseThrow()
            .replaceAll("\\D", "");
    }
}
