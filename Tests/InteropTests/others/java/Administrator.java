import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.GroupIdNotFoundException;
import org.apache.kafka.common.errors.InvalidPartitionsException;
import org.apache.kafka.common.errors.InvalidReplicationFactorException;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.errors.TransactionalIdNotFoundException;
import org.apache.kafka.common.errors.UnknownTopicOrPartitionException;

/** The admin client. In each round it takes a topic through its life and inspects the other parts, and then reports. */
final class Administrator implements Application.Part {
    public void run(Application application) throws Exception {
        var settings = application.settings();
        // A call that is meant for one broker can wait for that broker's return. It is to fail soon, and be made again.
        settings.put("default.api.timeout.ms", 5000);
        settings.put("request.timeout.ms", 5000);
        // Two replicas outlast a node, and can be placed while it is down.
        var replicas = (short) Math.min(2, settings.get("bootstrap.servers").toString().split(",").length);
        try (var admin = Admin.create(settings)) {
            while (application.goesOn()) {
                var topic = application.name + "-" + UUID.randomUUID();
                changeTopic(admin, topic, replicas);
                inspect(admin, application);
                Application.report(this, topic);
                Thread.sleep(500);
            }
        }
    }

    private static void changeTopic(Admin admin, String topic, short replicas) throws Exception {
        var names = List.of(topic);
        var created = new NewTopic(topic, 1, replicas);
        change(() -> admin.createTopics(List.of(created)).all(), TopicExistsException.class);
        change(() -> admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(2))).all(), InvalidPartitionsException.class);
        await("partitions", 2, () -> admin.describeTopics(names).allTopicNames().get().get(topic).partitions().size());

        var resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
        var setting = new AlterConfigOp(new ConfigEntry("retention.ms", "7200000"), AlterConfigOp.OpType.SET);
        change(() -> admin.incrementalAlterConfigs(Map.of(resource, List.of(setting))).all(), null);
        await("retention.ms", "7200000",
            () -> admin.describeConfigs(List.of(resource)).all().get().get(resource).get("retention.ms").value());

        var added = new TopicPartition(topic, 1);
        await("the end", 0L, () -> admin.listOffsets(Map.of(added, OffsetSpec.latest())).partitionResult(added).get().offset());

        change(() -> admin.deleteTopics(names).all(), UnknownTopicOrPartitionException.class);
        await("the topic is listed", false, () -> admin.listTopics().names().get().contains(topic));
    }

    private static void inspect(Admin admin, Application application) throws Exception {
        var name = application.name;
        await("the cluster has brokers", true, () -> !admin.describeCluster().nodes().get().isEmpty());
        await("the transaction's timeout", (long) Application.PATIENCE,
            () -> admin.describeTransactions(List.of(name)).description(name).get().transactionTimeoutMs());
        for (var group : List.of(name + "-ClassicMember", name + "-ConsumerMember")) {
            // The member leaves when the application stops.
            await(group + " has one member", true, () -> !application.goesOn()
                || admin.describeConsumerGroups(List.of(group)).all().get().get(group).members().size() == 1);
        }
    }

    /** A request whose response is lost is made again, and the broker then answers with `repeated`. */
    private static void change(Callable<KafkaFuture<Void>> request, Class<?> repeated) throws Exception {
        await("the change is made", true, () -> {
            try {
                request.call().get();
            } catch (ExecutionException error) {
                if (error.getCause().getClass() != repeated) {
                    throw error;
                }
            }
            return true;
        });
    }

    /** A broker can be behind the controller, all can be fenced, and the other parts may not have started yet. */
    private static void await(String what, Object expected, Callable<Object> read) throws Exception {
        long deadline = System.nanoTime() + Application.PATIENCE * 1_000_000L;
        while (true) {
            Object found;
            try {
                found = read.call();
            } catch (ExecutionException error) {
                found = error.getCause();
                if (!(found instanceof RetriableException
                        || found instanceof InvalidReplicationFactorException
                        || found instanceof GroupIdNotFoundException
                        || found instanceof TransactionalIdNotFoundException)) {
                    throw error;
                }
                System.err.println(what + ": " + found);
            }
            if (expected.equals(found)) {
                return;
            }
            if (System.nanoTime() > deadline) {
                throw new AssertionError(what + ": " + found + ", expected " + expected);
            }
            Thread.sleep(200);
        }
    }
}
