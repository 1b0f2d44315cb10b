import ApusLogEngine
import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

@testable import ApusMetadata

@Suite("Log directories that are missing, doubled or new")
struct LogDirectoriesTests {
    private let files = PosixFileSystem()

    /// A broker with two log directories and a record in each partition of topic t, of which some
    /// are in either directory.
    ///
    /// - Parameter version: the cluster's metadata.version.
    private func filled(
        _ version: MetadataVersion = .latest
    ) throws -> (BrokerFixture, directories: [String]) {
        let fixture = try BrokerFixture()
        let directories = ["data", "second"].map { "\(fixture.directory)/\($0)" }
        try fixture.restart(with: ["log.dirs=\(directories.joined(separator: ","))"]) { data in
            try setVersion(version, in: data, fixture.log)
        }
        let client = try fixture.connect()
        try client.createTopic("t", partitions: 4)
        for partition in 0..<4 as Range<Int32> {
            let answer = try client.produce("t", batch(["p\(partition)"]), partition: partition)
            #expect(answer.errorCode == 0)
        }
        return (fixture, directories)
    }

    /// Writes what an upgrade of the cluster's metadata, or a downgrade, leaves in its log.
    private func setVersion(
        _ version: MetadataVersion, in data: String, _ lines: CollectedLog
    ) throws {
        var record = FeatureLevelRecord()
        (record.name, record.featureLevel) = (MetadataVersion.featureName, version.rawValue)
        let directory = try LogDirectory.open(data, world: .posix(log: lines))
        let id = TopicPartition(topic: TopicName.clusterMetadata, partition: PartitionIndex(0))
        let log = try #require(directory.log(id))
        let epoch = try log.latestEpoch ?? .zero
        let now = PosixClock().wall()
        var builder = RecordBatchBuilder(leaderEpoch: epoch)
        for value in MetadataLogCodec.encode([.featureLevel(record)], at: version) {
            builder.append(timestamp: now, key: nil, value: value)
        }
        try log.append(builder.build(), leaderEpoch: epoch, now: now)
        try directory.close()
    }

    private func partitions(in directory: String) throws -> [Int32] {
        try files.list(directory).filter { $0.hasPrefix("t-") }.compactMap {
            Int32($0.dropFirst(2))
        }
        .sorted()
    }

    private func leaders(_ client: TestClient) throws -> [Int32] {
        var request = MetadataRequest()
        request.topics = nil
        let topic = try #require(try client.call(request).topics.first { $0.name == "t" })
        return topic.partitions.sorted { $0.partitionIndex < $1.partitionIndex }.map(\.leaderId)
    }

    @Test("a new, empty directory is welcome, and gets its share of new partitions")
    func additional() throws {
        let (fixture, directories) = try filled()
        let counts = try directories.map { try partitions(in: $0).count }
        #expect(counts.reduce(0, +) == 4 && counts.min() ?? 0 > 0, "\(counts)")
        try fixture.restart()
        let client = try fixture.connect()
        for partition in 0..<4 as Range<Int32> {
            #expect(try client.values("t", from: 0, partition: partition) == ["p\(partition)"])
        }
    }

    @Test(
        "partitions of a directory that is not there are offline, not empty, until it is back",
        arguments: [MetadataVersion.latest, .oldest])
    func missing(version: MetadataVersion) throws {
        let (fixture, directories) = try filled(version)
        let lost = try partitions(in: directories[1])
        let aside = "\(fixture.directory)/aside"
        try fixture.restart { _ in try files.rename(directories[1], to: aside) }
        // Once more, as it must not be forgotten that there was another directory.
        try fixture.restart()
        var client = try fixture.connect()
        for partition in 0..<4 as Range<Int32> {
            let code = try client.produce("t", batch(["x"]), partition: partition).errorCode
            let expected = lost.contains(partition) ? ErrorCode.kafkaStorageError.rawValue : 0
            #expect(code == expected, "partition \(partition)")
        }
        if version.recordsDirectories {
            #expect(try leaders(client) == (0..<4).map { lost.contains($0) ? -1 : 1 })
        }
        #expect(
            fixture.log.all.contains {
                $0.contains("partitions of this broker are offline") && $0.contains("log.dirs")
            }, "\(fixture.log.all)")

        try fixture.restart { _ in
            removeTree(directories[1])
            try files.rename(aside, to: directories[1])
        }
        client = try fixture.connect()
        #expect(try leaders(client) == [1, 1, 1, 1])
        for partition in 0..<4 as Range<Int32> {
            let expected = lost.contains(partition) ? ["p\(partition)"] : ["p\(partition)", "x"]
            #expect(try client.values("t", from: 0, partition: partition) == expected)
        }
    }

    @Test("below metadata.version 3.7-IV2 a directory is forgotten when nobody misses a partition")
    func forgotten() throws {
        let (fixture, directories) = try filled(.oldest)
        try fixture.restart { _ in
            try files.rename(directories[1], to: "\(fixture.directory)/aside")
        }
        var client = try fixture.connect()
        var deletion = DeleteTopicsRequest()
        deletion.topicNames = ["t"]
        #expect(try client.call(deletion, version: 5).responses[0].errorCode == 0)
        // New topics are none of those that miss something.
        try client.createTopic("t", partitions: 4)
        for partition in 0..<4 as Range<Int32> {
            #expect(try client.produce("t", batch(["x"]), partition: partition).errorCode == 0)
        }
        try fixture.restart()
        // As after a crash between the making of a topic and that of its log.
        try fixture.restart { data in removeTree("\(data)/t-0") }
        client = try fixture.connect()
        #expect(try client.produce("t", batch(["y"])).errorCode == 0)
    }

    @Test("a start that ends after any of its changes does not forget that a directory is missing")
    func missingAtInterruptedStart() throws {
        let (fixture, directories) = try filled()
        let lost = try partitions(in: directories[1])
        let metadata = "\(directories[0])/__cluster_metadata-0"
        let saved = "\(fixture.directory)/saved"
        let segment = "/00000000000000000000.log"
        var size = 0
        try fixture.restart { _ in
            size = try files.open(metadata + segment, .read).size()
            try files.rename(directories[1], to: "\(fixture.directory)/aside")
        }
        try fixture.restart { _ in try copyTree(metadata, to: saved) }
        let log = try files.readAll(saved + segment, limit: 1 << 20)
        while size < log.count {
            try fixture.restart { _ in
                removeTree(metadata)
                try copyTree(saved, to: metadata)
                try files.open(metadata + segment, .readWrite).truncate(to: size)
                try files.remove("\(directories[0])/.kafka_cleanshutdown")
                try files.remove("\(directories[0])/recovery-point-offset-checkpoint")
            }
            let client = try fixture.connect()
            for partition in lost {
                let code = try client.produce("t", batch(["x"]), partition: partition).errorCode
                #expect(
                    code == ErrorCode.kafkaStorageError.rawValue, "\(partition), cut at \(size)")
            }
            // To the end of the next batch: 12 bytes come before what its length counts.
            var reader = ByteReader(log.slice(size + 8..<log.count))
            size += 12 + Int(try reader.readInt32())
        }
    }

    @Test("a cluster whose metadata directory is not mounted does not start over, however often")
    func missingMetadata() throws {
        let fixture = try BrokerFixture()
        let directories = ["data", "new"].map { "\(fixture.directory)/\($0)" }
        // The second one has no partition yet.
        try fixture.restart(with: ["log.dirs=\(directories.joined(separator: ","))"])
        fixture.stop()
        try files.rename(directories[0], to: "\(fixture.directory)/aside")
        for _ in 0..<2 {
            var refusal = ""
            do { try fixture.restart() } catch { refusal = "\(error)" }
            #expect(refusal.contains("\(directories[0]) is to hold"), "\(refusal)")
        }
        removeTree(directories[0])
        try files.rename("\(fixture.directory)/aside", to: directories[0])
        try fixture.restart()
        try fixture.connect().createTopic("t")
    }

    /// A partition in one of the directories, its path, and the path that it would have in the other.
    private func paths(
        _ directories: [String], home: Int
    ) throws -> (partition: Int32, own: String, other: String) {
        let index = try #require(try partitions(in: directories[home]).first)
        return (index, "\(directories[home])/t-\(index)", "\(directories[1 - home])/t-\(index)")
    }

    @Test(
        "after a crash at the end of a move, a log with all records is used and the other is kept",
        arguments: [0, 1], [[], ["unflushed in the source"]])
    func interruptedMove(home: Int, tail: [String]) throws {
        let (fixture, directories) = try filled()
        let (partition, source, target) = try paths(directories, home: home)
        let earlier = "\(fixture.directory)/earlier"
        try fixture.restart { _ in try copyTree(source, to: earlier) }
        for value in tail {
            let response = try fixture.connect().produce("t", batch([value]), partition: partition)
            #expect(response.errorCode == 0)
        }
        try fixture.restart { _ in
            try files.rename(source, to: target)
            try files.rename(earlier, to: source)
            try forgetFlushes(in: directories)
        }
        for _ in 0..<2 {
            let values = try fixture.connect().values("t", from: 0, partition: partition)
            #expect(values == ["p\(partition)"] + tail)
            try fixture.restart()
        }
        #expect(try directories.flatMap(files.list).count { $0.hasSuffix("-stray") } == 1)
    }

    @Test(
        "a copy that has only the last, empty segment does not replace the log", arguments: [0, 1])
    func partialCopy(home: Int) throws {
        let (fixture, directories) = try filled()
        let (partition, own, copy) = try paths(directories, home: home)
        try fixture.restart { _ in
            try copyTree(own, to: copy)
            for name in try files.list(copy) where name.hasPrefix("00000000000000000000.") {
                try files.remove("\(copy)/\(name)")
            }
            _ = try files.open("\(copy)/00000000000000000001.log", .replace)
        }
        let values = try fixture.connect().values("t", from: 0, partition: partition)
        #expect(values == ["p\(partition)"])
    }

    private func forgetFlushes(in directories: [String]) throws {
        for directory in directories {
            try files.remove("\(directory)/.kafka_cleanshutdown")
            try files.remove("\(directory)/recovery-point-offset-checkpoint")
        }
    }

    @Test("what a failed creation left in another directory is deleted", arguments: [0, 1])
    func failedCreation(home: Int) throws {
        let (fixture, directories) = try filled()
        let (partition, _, leftover) = try paths(directories, home: home)
        try fixture.restart { _ in
            try files.createDirectory(leftover)
            for name in ["00000000000000000000.log", "partition.metadata.tmp"] {
                _ = try files.open("\(leftover)/\(name)", .replace)
            }
        }
        let values = try fixture.connect().values("t", from: 0, partition: partition)
        #expect(values == ["p\(partition)"])
        #expect(try files.attributes(leftover) == nil)
        #expect(try !directories.flatMap(files.list).contains { $0.hasSuffix("-stray") })
    }

    @Test("what a failed creation left does not replace a log whose directory is missing")
    func failedCreationAndMissingDirectory() throws {
        let (fixture, directories) = try filled()
        let (partition, _, leftover) = try paths(directories, home: 1)
        try fixture.restart(with: ["log.dirs=\(directories[0])"]) { _ in
            try files.createDirectory(leftover)
        }
        #expect(try leaders(fixture.connect())[Int(partition)] == -1)
    }

    @Test("two logs of a partition that have diverged keep the broker from starting, and are named")
    func diverged() throws {
        let (fixture, directories) = try filled()
        let (partition, own, other) = try paths(directories, home: 1)
        let (earlier, branch) = ("\(fixture.directory)/earlier", "\(fixture.directory)/branch")
        try fixture.restart { _ in try copyTree(own, to: earlier) }
        #expect(
            try fixture.connect().produce("t", batch(["a"]), partition: partition).errorCode == 0)
        try fixture.restart { _ in
            try files.rename(own, to: branch)
            try files.rename(earlier, to: own)
            try forgetFlushes(in: directories)
        }
        #expect(
            try fixture.connect().produce("t", batch(["b", "c"]), partition: partition).errorCode
                == 0)
        let told = refusal { try fixture.restart { _ in try files.rename(branch, to: other) } }
        #expect(told.contains("partition t-\(partition)"), "\(told)")
        for directory in directories { #expect(told.contains("in \(directory) ("), "\(told)") }
        try fixture.restart { _ in removeTree(other) }
        let values = try fixture.connect().values("t", from: 0, partition: partition)
        #expect(values == ["p\(partition)", "b", "c"])
    }
}
