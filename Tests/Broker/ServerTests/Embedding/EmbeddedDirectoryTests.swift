import ApusLogEngine
import ApusPrimitives
import ApusWireProtocol
import LogCore
import Testing

@Suite("The directory of a program that embeds the log")
struct EmbeddedDirectoryTests {
    private func settings(_ topic: String, _ client: TestClient) throws -> [String: String] {
        var resource = DescribeConfigsRequest.DescribeConfigsResource()
        (resource.resourceType, resource.resourceName) = (2, topic)
        resource.configurationKeys = nil
        var request = DescribeConfigsRequest()
        request.resources = [resource]
        let configs = try client.call(request).results[0].configs.filter { $0.configSource == 1 }
        return Dictionary(uniqueKeysWithValues: configs.map { ($0.name, $0.value ?? "") })
    }

    @Test("brokerd serves its topics with their settings, and the program finds what clients wrote")
    func adopted() throws {
        let fixture = try BrokerFixture()
        let directory = "\(fixture.directory)/store"
        var store = try LogStore.open(directory)
        let orders = try store.createTopic("orders", partitions: 2)
        _ = try orders.partition(1).append("old")
        var table = TopicSettings.compacted
        table.segmentBytes = 4096
        _ = try store.createTopic("prices", settings: table).append("3.40", key: "assam")
        let cursor = try store.cursor(named: "billing")
        var first = orders.reader()
        let record = try #require(try first.next())
        try cursor.commit(after: [record], in: orders)
        try store.close()

        try fixture.restart(with: ["log.dirs=\(directory)"])
        let client = try fixture.connect()
        #expect(try client.values("orders", from: 0, partition: 1) == ["old"])
        #expect(try client.values("prices", from: 0) == ["3.40"])
        // A program's topics keep everything unless it says otherwise; the broker's own do not.
        let kept = try settings("orders", client)
        #expect(kept["retention.ms"] == "-1" && kept["cleanup.policy"] == "delete")
        #expect(kept["max.message.bytes"] == "16777216")
        let prices = try settings("prices", client)
        #expect(prices["cleanup.policy"] == "compact" && prices["segment.bytes"] == "1048576")
        #expect(try client.produce("orders", batch(["new"]), partition: 1).baseOffset == 1)
        try fixture.restart()
        #expect(
            try fixture.connect().values("orders", from: 0, partition: 1) == ["old", "new"])

        fixture.stop()
        store = try LogStore.open(directory)
        var reader = try store.openTopic("orders").partition(1).reader()
        #expect(try reader.next()?.value?.string == "old")
        #expect(try reader.next()?.value?.string == "new")
        let position = try store.cursor(named: "billing").position(
            of: store.openTopic("orders").partition(1))
        #expect(position == 1)
        // What the program makes meanwhile is served, too.
        _ = try store.createTopic("later").append("x")
        try store.close()
        try fixture.restart()
        #expect(try fixture.connect().values("later", from: 0) == ["x"])
    }

    @Test(
        "a transaction that the power cut short is served whole or not at all",
        arguments: [false, true])
    func unfinishedTransaction(isPartLost: Bool) throws {
        let fixture = try BrokerFixture()
        let directory = "\(fixture.directory)/store"
        let logs = ["t-0", "t-1", "__cursors-0"].map { "\(directory)/\($0)/\(Self.firstSegment)" }
        let files = PosixFileSystem()
        var sizes: [Int] = []
        do {
            let topic = try LogStore.open(directory).createTopic("t", partitions: 2)
            for value in ["1", "2"] as [RecordBytes] {
                sizes = try logs.map { try files.attributes($0)?.size ?? 0 }
                try topic.store.transaction { transaction in
                    for partition in topic.partitions {
                        try transaction.append(value, to: partition)
                    }
                }
            }
        }
        // Markers were not synced, and without them nobody knows that the rest was.
        for (path, size) in zip(logs, sizes) {
            let file = try files.open(path, .readWrite)
            let isLost = isPartLost && path == logs[1]
            try file.truncate(to: isLost ? size : try file.size() - Self.markerSize)
        }
        // The lost part was not synced, so no journal has it either.
        if isPartLost { removeTree("\(directory)/apus-journal") }
        try fixture.restart(with: ["log.dirs=\(directory)"])
        let client = try fixture.connect()
        for partition in 0..<2 as Range<Int32> {
            let values = try client.committedValues("t", partition: partition).values
            #expect(values == (isPartLost ? ["1"] : ["1", "2"]))
            #expect(try client.produce("t", batch(["3"]), partition: partition).errorCode == 0)
            #expect(try client.committedValues("t", partition: partition).values == values + ["3"])
        }
    }

    private static let firstSegment = "00000000000000000000.log"
    private static let markerSize = 78

    /// A broker that serves the topics `orders`, of two partitions with a record in the second, and
    /// `prices`, a compacted one, of a store in the directory given with it.
    private func served() throws -> (BrokerFixture, directory: String) {
        let fixture = try BrokerFixture()
        let directory = "\(fixture.directory)/store"
        let store = try LogStore.open(directory)
        _ = try store.createTopic("orders", partitions: 2).partition(1).append("old")
        _ = try store.createTopic("prices", settings: .compacted).append("3.40", key: "assam")
        try store.close()
        try fixture.restart(with: ["log.dirs=\(directory)"])
        return (fixture, directory)
    }

    private func delete(_ topic: String, _ client: TestClient) throws {
        var request = DeleteTopicsRequest()
        request.topicNames = [topic]
        #expect(try client.call(request, version: 5).responses[0].errorCode == 0)
    }

    private func topics(_ client: TestClient) throws -> [String] {
        var request = MetadataRequest()
        request.topics = nil
        return try client.call(request).topics.compactMap(\.name).sorted()
    }

    @Test(
        "a served topic whose deletion a crash cut short does not come back",
        arguments: [true, false])
    func halfDeleted(afterCutStart: Bool) throws {
        let (fixture, directory) = try served()
        let files = PosixFileSystem()
        let (list, kept) = ("\(directory)/apus-topics", "\(fixture.directory)/kept")
        if afterCutStart {
            // The first start ended between its last metadata record and its note in the list.
            try fixture.restart { _ in
                let text = try files.readAll(list, limit: 4096).text ?? ""
                let lines = text.split(separator: "\n").map { line in
                    line.split(separator: " ").filter { !$0.hasPrefix("cluster=") }
                        .joined(separator: " ")
                }
                try files.open(list, .replace)
                    .write(Bytes(lines.joined(separator: "\n")), at: 0)
            }
        }
        try fixture.restart { _ in try copyTree("\(directory)/orders-1", to: kept) }
        try delete("orders", try fixture.connect())
        try fixture.restart { _ in try files.rename(kept, to: "\(directory)/orders-1") }
        #expect(try topics(fixture.connect()) == ["prices"])
        #expect(
            fixture.log.all.contains { $0.contains("deleting log orders-1: its topic was deleted") }
        )
    }

    @Test("a topic that the program deleted and recreated is served, with its records")
    func madeAnew() throws {
        let (fixture, directory) = try served()
        try fixture.restart { _ in
            let store = try LogStore.open(directory)
            try store.deleteTopic("orders")
            _ = try store.createTopic("orders", settings: .compacted).append("new", key: "k")
            try store.close()
        }
        for _ in 0..<2 {
            let client = try fixture.connect()
            #expect(try client.values("orders", from: 0) == ["new"])
            #expect(try settings("orders", client)["cleanup.policy"] == "compact")
            #expect(try topics(client) == ["orders", "prices"])
            try fixture.restart()
        }
        let names = try PosixFileSystem().list(directory)
        #expect(!names.contains { $0.hasSuffix("-stray") }, "\(names)")
    }

    @Test("the program finds its settings after a broker, and no topic that clients deleted")
    func backInTheProgram() throws {
        let (fixture, directory) = try served()
        try delete("orders", try fixture.connect())
        fixture.stop()
        let store = try LogStore.open(directory)
        #expect(store.topics().map(\.name) == ["prices"])
        var prices = try store.topic("prices").settings
        #expect(prices.cleanup == .compact)
        // It stays the cluster's topic when its settings change.
        prices.segmentBytes = 1 << 21
        try store.topic("prices").update(prices)
        try store.close()
        try fixture.restart()
        try delete("prices", try fixture.connect())
        fixture.stop()
        let last = try LogStore.open(directory)
        #expect(last.topics().isEmpty)
        try last.close()
    }

    @Test("a deletion that a crash cut short in the program takes nothing that clients wrote since")
    func deletionCutShort() throws {
        let (fixture, directory) = try served()
        let list = "\(directory)/apus-topics"
        try fixture.restart { _ in
            let text = try PosixFileSystem().readAll(list, limit: 4096).text ?? ""
            let lines = text.split(separator: "\n").map { line in
                line.hasPrefix("live orders ") ? "deleting" + line.dropFirst(4) : line[...]
            }
            try PosixFileSystem().open(list, .replace)
                .write(Bytes(lines.joined(separator: "\n")), at: 0)
        }
        #expect(
            try fixture.connect().produce("orders", batch(["new"]), partition: 1).errorCode == 0)
        fixture.stop()
        let store = try LogStore.open(directory)
        let records = try store.topic("orders").partition(1).read(from: .earliest)
        #expect(records.map { $0.value?.string } == ["old", "new"])
        try store.close()
    }

    @Test("a new cluster adopts what another one has served")
    func otherCluster() throws {
        let (fixture, directory) = try served()
        try fixture.restart { _ in
            removeTree("\(directory)/__cluster_metadata-0")
            try PosixFileSystem().remove("\(directory)/meta.properties")
        }
        #expect(try fixture.connect().values("orders", from: 0, partition: 1) == ["old"])
    }

    @Test("no broker hides that a store has lost a partition's directory")
    func lostDirectory() throws {
        let (refused, fixture) = (try BrokerFixture(), try BrokerFixture())
        let directory = "\(fixture.directory)/store"
        let store = try LogStore.open(directory)
        for partition in try store.createTopic("orders", partitions: 2).partitions {
            try partition.append("old")
        }
        try store.close()
        removeTree("\(directory)/orders-1")
        let error = #expect(throws: (any Error).self) {
            try refused.restart(with: ["log.dirs=\(directory)"])
        }
        #expect(error.map { "\($0)" }?.contains("accept-loss") == true)
        #expect(try LogStore.acceptLoss(directory).map(\.offsets) == [0..<1])
        try fixture.restart(with: ["log.dirs=\(directory)"])
        #expect(try fixture.connect().values("orders", from: 0) == ["old"])
    }

    @Test("a topic whose log has lost its id keeps its settings, and its records")
    func withoutID() throws {
        let fixture = try BrokerFixture()
        let directory = "\(fixture.directory)/store"
        let store = try LogStore.open(directory)
        _ = try store.createTopic("orders").append("old")
        try store.close()
        try fixture.restart(with: ["log.dirs=\(directory)"]) { _ in
            try PosixFileSystem().remove("\(directory)/orders-0/partition.metadata")
        }
        let client = try fixture.connect()
        #expect(try client.values("orders", from: 0) == ["old"])
        #expect(try settings("orders", client)["retention.ms"] == "-1")
    }
}
