import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Glibc
import Testing

extension TestClient {
    /// One fetch, as a consumer that does not verify checksums: "offset=value" for each record.
    fileprivate func unverified(from offset: Int64) throws -> (code: Int16, records: [String]) {
        let response = try call(fetchRequest("t", from: offset, maxWaitMs: 200), version: 12)
        let part = try #require(response.responses.first?.partitions.first)
        guard case .bytes(let bytes) = part.records else { return (part.errorCode, []) }
        var (batches, found) = (RecordBatches(bytes), [String]())
        while let batch = try batches.next() {
            var records = try batch.records(decompressionLimit: 1 << 24)
            found += try records.rest().map { "\($0.offset)=\(($0.value?.text ?? "").suffix(8))" }
        }
        return (part.errorCode, found)
    }

    /// The first `count` records that such a consumer receives.
    fileprivate func consume(_ count: Int) throws -> [String] {
        var all: [String] = []
        try eventually {
            all += try unverified(from: Int64(all.count)).records
            return all.count >= count
        }
        return all
    }
}

/// Flips a bit and restores the modification time, as a failing disk would leave it.
private func flipSilently(at position: Int, in path: String, evicting: Bool = false) throws {
    let files = PosixFileSystem()
    let modified = try #require(try files.attributes(path)).modified
    let file = try files.open(path, .readWrite)
    try file.write(Bytes([file.read(count: 1, at: position)[0] ^ 1]), at: position)
    try files.setModified(path, to: modified)
    guard evicting else { return }
    try file.synchronize()
    #expect(posix_fadvise(try #require(file.descriptor), 0, 0, POSIX_FADV_DONTNEED) == 0)
}

/// Records that were appended a moment ago are sent without any check.
private func waitUntilAppendsAreOld() throws {
    let clock = PosixClock()
    let end = clock.monotonic().adding(milliseconds: 300)
    try eventually { clock.monotonic() > end }
}

@Suite("Records are checked before they are sent", .serialized)
struct CheckedReadTests {
    private static let values = (10..<22).map {
        String(repeating: "x", count: 40_000) + "value \($0)"
    }
    private static let expected = values.enumerated().map { "\($0)=\($1.suffix(8))" }

    private struct Filled {
        let cluster: ClusterFixture
        let leader: Int
        let whole: Bytes

        init(_ settings: [(String, String)] = []) throws {
            cluster = try ClusterFixture(of: 3, ["log.check.interval.ms=-1"])
            try cluster.start([1, 2, 3])
            leader = try cluster.fill("t", CheckedReadTests.values, settings: settings)
            whole = try cluster.content(of: "t", on: leader)
            try waitUntilAppendsAreOld()
        }

        var path: String { cluster.segment(of: "t", on: leader) }
        var isWhole: Bool { get throws { try cluster.content(of: "t", on: leader) == whole } }

        /// A negative `byte` counts from the end of the batch before.
        func position(ofBatch number: Int, byte: Int) -> Int {
            whole.count / CheckedReadTests.values.count * number + byte
        }
    }

    @Test(
        "an edit of the leader's file is repaired before a consumer reads it: a value, an offset up, an offset down",
        arguments: [-2, 6, 7])
    func editedInPlace(byte: Int) throws {
        let filled = try Filled()
        try filled.cluster.flipBit(
            at: filled.position(ofBatch: 7, byte: byte), of: "t", on: filled.leader)
        #expect(try filled.cluster.connect(to: filled.leader).consume(12) == Self.expected)
        #expect(try filled.isWhole)
        try eventually {
            filled.cluster.log.all.contains {
                $0.contains("from broker") && $0.contains("was damaged")
            }
        }
    }

    @Test("records that have left the page cache are checked, however recently they were written")
    func evicted() throws {
        let filled = try Filled()
        try flipSilently(at: filled.position(ofBatch: 7, byte: -2), in: filled.path, evicting: true)
        #expect(try filled.cluster.connect(to: filled.leader).consume(12) == Self.expected)
    }

    @Test("cached records are not read by the broker, until their reader goes back")
    func goingBack() throws {
        let filled = try Filled()
        try flipSilently(at: filled.position(ofBatch: 7, byte: -2), in: filled.path)
        let client = try filled.cluster.connect(to: filled.leader)
        #expect(try client.unverified(from: 5).records[1] == "6=value 17")
        #expect(try client.consume(12) == Self.expected)
    }

    @Test("a reader that jumps out of range has what it was last sent checked")
    func outOfRange() throws {
        let filled = try Filled()
        try flipSilently(at: filled.position(ofBatch: 7, byte: 6), in: filled.path)
        let client = try filled.cluster.connect(to: filled.leader)
        #expect(try client.unverified(from: 0).records[7] == "263=value 17")
        #expect(try client.unverified(from: 264).code == ErrorCode.offsetOutOfRange.rawValue)
        try eventually { try filled.isWhole }
    }

    @Test("a follower does not copy a flipped base offset in the last batch of a compacted topic")
    func compacted() throws {
        let filled = try Filled([("cleanup.policy", "compact")])
        let (cluster, follower) = (filled.cluster, filled.leader % 3 + 1)
        cluster.stop(follower)
        let client = try cluster.connect(to: filled.leader)
        try eventually { try client.produce("t", batch(["late"])).errorCode == 0 }
        let whole = try cluster.content(of: "t", on: filled.leader)
        try flipSilently(at: filled.whole.count + 5, in: filled.path)
        try cluster.start([follower])
        try eventually { try cluster.content(of: "t", on: follower).count == whole.count }
        #expect(try cluster.content(of: "t", on: follower) == whole)
    }

    @Test("a fetch still waits for its check when its connection begins to end")
    func endingConnection() throws {
        let lane = HeldLane(.loading)
        let fixture = try BrokerFixture(background: lane)
        defer { lane.release() }
        let producer = try fixture.connect()
        try producer.createTopic("t")
        try #require(try producer.produce("t", batch(["a"])).errorCode == 0)
        try fixture.restart()
        let (client, clock) = (try fixture.connect(), PosixClock())
        let start = clock.monotonic()
        _ = try client.send(fetchRequest("t", from: 0, maxWaitMs: 600_000), version: 12)
        client.endSending()
        lane.waitUntilReached()
        _ = try client.receiveFrame()
        #expect(clock.monotonic().milliseconds(since: start) >= 2000)
    }

    /// A restarted node with one flipped bit, at a position computed from the size of a batch.
    private func loneNode(flipping position: (Int) -> Int) throws -> ClusterFixture {
        let cluster = try ClusterFixture(of: 1, ["log.check.interval.ms=-1"])
        try cluster.start([1])
        try cluster.connect(to: 1).createTopic("t")
        let producer = try cluster.connect(to: 1)
        for value in Self.values {
            try eventually { try producer.produce("t", batch([value])).errorCode == 0 }
        }
        cluster.stop(1)
        let size = try cluster.content(of: "t", on: 1).count / Self.values.count
        try flipSilently(at: position(size), in: cluster.segment(of: "t", on: 1))
        try cluster.start([1])
        return cluster
    }

    @Test(
        "without another replica a consumer gets what comes before the damage, then an error, and can skip it"
    )
    func onlyReplica() throws {
        let cluster = try loneNode { size in 8 * size - 2 }
        let client = try cluster.connect(to: 1)
        try #require(try client.consume(7) == Array(Self.expected[..<7]))
        try eventually {
            let (code, records) = try client.unverified(from: 7)
            try #require(records.isEmpty)
            return code == ErrorCode.corruptMessage.rawValue
        }
        #expect(try client.unverified(from: 8).records == Array(Self.expected[8...]))
        #expect(cluster.log.all.count { $0.contains("there is no other replica") } == 1)
    }

    @Test(
        "a consumer can skip a batch with a damaged header: its base offset, length or magic",
        arguments: [5, 10, 16])
    func skippingDamagedHeader(byte: Int) throws {
        let cluster = try loneNode { size in 7 * size + byte }
        defer { cluster.stopAll() }
        let client = try cluster.connect(to: 1)
        try eventually { try !client.unverified(from: 11).records.isEmpty }
        #expect(try client.unverified(from: 7).records.isEmpty)
        #expect(try client.unverified(from: 8).records == Array(Self.expected[8...]))
    }
}
