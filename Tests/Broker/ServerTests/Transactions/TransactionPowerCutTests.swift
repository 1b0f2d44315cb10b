import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

/// One transaction commits "a", the next "b", and a third has written "c" when the power goes.
@Suite("Transactions of one broker after a power cut")
struct TransactionPowerCutTests {
    /// Batches that are left, and what is read afterwards.
    struct Cut: CustomTestStringConvertible {
        let testDescription: String
        /// Of: begun; for each transaction ongoing, decided, ended.
        let coordinator: Int
        /// Of: for each transaction its record, its marker.
        let partition: Int
        let read: [String]

        init(_ name: String, coordinator: Int, partition: Int, read: [String]) {
            (testDescription, self.coordinator, self.partition, self.read) = (
                name, coordinator, partition, read
            )
        }
    }

    static let cuts = [
        Cut("nothing is lost", coordinator: 8, partition: 5, read: ["a", "b"]),
        Cut("the open transaction's record", coordinator: 8, partition: 4, read: ["a", "b"]),
        Cut("the open transaction's beginning", coordinator: 7, partition: 5, read: ["a", "b"]),
        Cut("the marker of an ended transaction", coordinator: 7, partition: 3, read: ["a"]),
        Cut("the coordinator's epochs", coordinator: 1, partition: 4, read: ["a", "b"]),
        Cut("every trace of the open transaction", coordinator: 7, partition: 4, read: ["a", "b"]),
        Cut("all of the last epoch", coordinator: 5, partition: 3, read: ["a"]),
        Cut("the transactional id", coordinator: 0, partition: 5, read: ["a", "b"]),
    ]

    private static let settings = ["transaction.state.log.num.partitions=1"]
    private static let segment = "00000000000000000000.log"
    private let fixture: BrokerFixture

    init() throws {
        fixture = try BrokerFixture(Self.settings)
        try fixture.connect().createTopic("t")
    }

    @Test(
        "no transaction stays open, nothing uncommitted is read, and only a new producer writes",
        arguments: cuts, [1, 2])
    func recovers(_ cut: Cut, generation: Int) throws {
        let producer = try suffer(cut, generation: generation)
        try expect(cut.read)
        #expect(try producer.send(["late"], to: "t") != 0)
        #expect(try producer.end(commit: true) != 0)
        #expect(try producer.begin() == 0)
        try #require(try producer.send(["d"], to: "t") == 0)
        #expect(try producer.end(commit: true) == 0)
        try expect(cut.read + ["d"])
    }

    @Test("a decision does not commit the next transaction's records", arguments: [1, 2])
    func earlierDecision(generation: Int) throws {
        let cut = Cut("", coordinator: 6, partition: 5, read: ["a", "b"])
        try recovers(cut, generation: generation)
    }

    @Test("a decided commit is completed if its epoch tells it from the next", arguments: [1, 2])
    func decided(generation: Int) throws {
        let read = generation == 2 ? ["a", "b"] : ["a"]
        try recovers(Cut("", coordinator: 6, partition: 3, read: read), generation: generation)
    }

    @Test("where acknowledged records are on disk, the open transaction goes on")
    func flushed() throws {
        try fixture.restart(with: Self.settings + ["log.acknowledge.after.flush=true"])
        #expect(try suffer(Self.cuts[0], generation: 2).end(commit: true) == 0)
        try expect(["a", "b", "c"])
    }

    @Test(
        "a process that is killed within a write fences nobody, a damaged batch does",
        arguments: [10, 70, nil])
    func killed(written: Int?) throws {
        let bytes = try batch(["long enough to be cut after its header"])
        let producer = try suffer(generation: 2) { copy in
            let file = try PosixFileSystem().open("\(copy)/t-0/\(Self.segment)", .readWrite)
            try file.write(bytes.slice(0..<(written ?? bytes.count)), at: try file.size())
            if written == nil { try file.write(Bytes("damage"), at: try file.size() - 6) }
        }
        #expect((try producer.end(commit: true) == 0) == (written != nil))
        try expect(written == nil ? ["a", "b"] : ["a", "b", "c"])
    }

    private func expect(_ values: [String]) throws {
        let client = try fixture.connect()
        // It is read only when no transaction before it is open.
        let offset = try client.produce("t", batch([""])).baseOffset
        try eventually { try client.committedValues("t").end > offset }
        #expect(try client.committedValues("t").values.filter { !$0.isEmpty } == values)
    }

    private func suffer(_ cut: Cut, generation: Int) throws -> TransactionalClient {
        try suffer(generation: generation) { copy in
            try keep(cut.coordinator, of: "\(copy)/__transaction_state-0")
            try keep(cut.partition, of: "\(copy)/t-0")
            try PosixFileSystem().remove("\(copy)/apus-lives")
        }
    }

    /// - Parameter change: gets the directory as a crash leaves it.
    private func suffer(generation: Int, _ change: (String) throws -> Void) throws
        -> TransactionalClient
    {
        let producer = TransactionalClient(isSecondGeneration: generation == 2) { [fixture] _ in
            try fixture.connect()
        }
        #expect(try producer.begin() == 0)
        for value in ["a", "b"] {
            #expect(try producer.send([value], to: "t") == 0 && producer.end(commit: true) == 0)
        }
        #expect(try producer.send(["c"], to: "t") == 0)
        let copy = "\(fixture.directory)/copy"
        try copyTree("\(fixture.directory)/data", to: copy)
        try change(copy)
        try fixture.restart(after: {
            removeTree($0)
            try PosixFileSystem().rename(copy, to: $0)
        })
        return producer
    }

    private func keep(_ count: Int, of log: String) throws {
        let (files, path) = (PosixFileSystem(), "\(log)/\(Self.segment)")
        var batches = RecordBatches(try files.readAll(path, limit: 1 << 20))
        for _ in 0..<count { _ = try batches.next() }
        try files.open(path, .readWrite).truncate(to: batches.position)
    }
}
