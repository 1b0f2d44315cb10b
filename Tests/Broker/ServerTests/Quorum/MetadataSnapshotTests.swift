import ApusPrimitives
import ApusTestSupport
import Testing

@Suite("Snapshots of a broker's metadata")
struct BrokerSnapshotTests {
    private let files = PosixFileSystem()
    private static let often = "metadata.log.max.record.bytes.between.snapshots=1"

    private func snapshots(_ fixture: BrokerFixture) throws -> [String] {
        try files.list("\(fixture.directory)/data/__cluster_metadata-0")
            .filter { $0.hasSuffix(".checkpoint") }
    }

    /// Makes topics until there are that many snapshots. Returns the topics' names.
    private func fill(_ fixture: BrokerFixture, snapshots count: Int) throws -> [String] {
        let client = try fixture.connect()
        var names: [String] = []
        try eventually {
            names.append("t\(names.count)")
            try client.createTopic(names[names.count - 1])
            return try snapshots(fixture).count >= count
        }
        return names
    }

    private func expect(_ names: [String], in fixture: BrokerFixture) throws {
        let client = try fixture.connect()
        for name in names { #expect(try client.values(name, from: 0) == []) }
    }

    @Test("one is taken when enough is new, and the next start begins with it")
    func restart() throws {
        let fixture = try BrokerFixture([Self.often])
        let names = try fill(fixture, snapshots: 2)
        try fixture.restart { data in
            // What the snapshot has is not read again.
            let file = try files.open(
                "\(data)/__cluster_metadata-0/00000000000000000000.log", .readWrite)
            let byte = try file.read(count: 1, at: 70).array[0]
            try file.write(Bytes([byte ^ 1]), at: 70)
        }
        try expect(names, in: fixture)
    }

    @Test("topics are made while one waits for the disk")
    func slow() throws {
        let lane = HeldLane(.maintenance)
        let fixture = try BrokerFixture([Self.often], background: lane)
        let client = try fixture.connect()
        try client.createTopic("a")
        lane.waitUntilReached()
        try client.createTopic("b")
        #expect(try snapshots(fixture) == [])
        lane.release()
        try eventually { try !snapshots(fixture).isEmpty }
    }

    @Test("one is taken after some time, if anything is new")
    func interval() throws {
        let fixture = try BrokerFixture(["metadata.log.max.snapshot.interval.ms=20"])
        try fixture.connect().createTopic("t")
        try eventually { try !snapshots(fixture).isEmpty }
        try fixture.restart()
        try expect(["t"], in: fixture)
    }

    @Test("a damaged one is passed over, an unfinished one removed")
    func damaged() throws {
        let fixture = try BrokerFixture([Self.often])
        let names = try fill(fixture, snapshots: 3)
        fixture.stop()
        let newest = try #require(snapshots(fixture).last)
        try fixture.restart(with: []) { data in
            let path = "\(data)/__cluster_metadata-0/\(newest)"
            try files.open(path, .readWrite).truncate(to: 100)
            _ = try files.open(path + ".part", .replace)
            _ = try files.open("\(data)/__cluster_metadata-0/download.part", .replace)
        }
        try expect(names, in: fixture)
        #expect(fixture.log.all.contains { $0.hasPrefix("warn") && $0.contains(newest) })
        #expect(
            try files.list("\(fixture.directory)/data/__cluster_metadata-0")
                .filter { $0.hasSuffix(".part") } == ["download.part"])
    }

    @Test("a log that has lost what one has is refused, as records after it may be lost, too")
    func lostEnd() throws {
        let fixture = try BrokerFixture([Self.often])
        _ = try fill(fixture, snapshots: 1)
        let told = refusal {
            try fixture.restart { data in
                _ = try files.open(
                    "\(data)/__cluster_metadata-0/00000000000000000000.log", .replace)
                try files.remove("\(data)/recovery-point-offset-checkpoint")
            }
        }
        #expect(told.contains("ends at offset 0") && told.contains("from a copy"), "\(told)")
    }

    @Test(
        "the log before old ones goes, and nothing with it; without them it is refused",
        arguments: [true, false])
    func trimmed(isClean: Bool) throws {
        let fixture = try BrokerFixture([
            Self.often, "metadata.max.retention.bytes=0",
            "internal.metadata.log.segment.bytes=4000",
        ])
        let client = try fixture.connect()
        let metadata = "\(fixture.directory)/data/__cluster_metadata-0"
        var names: [String] = []
        try eventually {
            names.append("t\(names.count)")
            try client.createTopic(names[names.count - 1])
            return try files.attributes("\(metadata)/00000000000000000000.log") == nil
        }
        try fixture.restart(with: []) { data in
            if !isClean {
                try files.remove("\(data)/.kafka_cleanshutdown")
                // Missing where the log begins with a segment.
                try? files.remove("\(data)/log-start-offset-checkpoint")
            }
        }
        try expect(names, in: fixture)
        #expect(try snapshots(fixture).count == 2)
        let told = refusal {
            try fixture.restart { _ in
                for name in try snapshots(fixture) { try files.remove("\(metadata)/\(name)") }
            }
        }
        #expect(told.contains("__cluster_metadata-0 begins at offset"), "\(told)")
        #expect(told.contains("from a copy"), "\(told)")
    }
}
