import ApusDaemon
import ApusPrimitives
import ApusRecordFormat
import ApusServer
import ApusTestSupport
import ApusWireProtocol
import LogCore
import Testing

@Suite("A node inside a program starts and stops", .timeLimit(.minutes(5)))
struct NodeTests {
    @Test("records survive a restart, and a stopped node refuses calls")
    func restart() async throws {
        let directory = NodeDirectory()
        let first = try await Node.start(directory.settings, options: .patient())
        let partition = try await first.firstPartition()
        try await partition.append("kept")
        #expect(await first.stop())
        #expect(await first.stop())
        #expect(!first.isRunning)
        #expect(await errorCode { try await partition.append("late") } == .stopped)
        #expect(await errorCode { try await first.createTopic("u") } == .stopped)

        let second = try await Node.start(directory.settings, options: .patient())
        #expect(second.clusterID == first.clusterID)
        #expect(try await !second.createTopic("t"))
        #expect(try await second.partition(0, of: "t").values(1) == ["kept"])
        await second.stop()
    }

    @Test("wrong settings, a used directory and a used port are errors")
    func refusedStart() async throws {
        let error = await #expect(throws: NodeError.self) {
            try await Node.temporary(["log.dirz": "x", "num.partitions": "many"])
        }
        #expect(error?.code == .invalidSettings)
        #expect("\(try #require(error))".contains("log.dirz"))
        #expect("\(try #require(error))".contains("num.partitions=many"))

        let directory = NodeDirectory()
        let node = try await Node.start(directory.settings)
        #expect(await errorCode { try await Node.start(directory.settings) } == .cannotStart)
        let samePort = ["listeners": "PLAINTEXT://\(node.bootstrapServers)"]
        #expect(await errorCode { try await Node.temporary(samePort) } == .cannotStart)
        await node.stop()
    }

    @Test("a temporary node logs through the hook, and deletes its data when it is dropped")
    func temporary() async throws {
        let log = LockedLines()
        var node: Node? = try await Node.temporary(options: .patient(logging: log))
        let line = try #require(log.all.first { $0.contains("/apus-node-") })
        let path = try #require(line.split(separator: " ").first { $0.contains("/apus-node-") })
        let directory = String(path[..<(try #require(path.lastIndex(of: "/")))])
        #expect(try PosixFileSystem().attributes(directory) != nil)
        #expect(node.take()?.isRunning == true)
        try await eventually { try PosixFileSystem().attributes(directory) == nil }
    }

    @Test(
        "a start that waits for other nodes is cancelled, and frees its port and directory",
        arguments: [1, 3])
    func cancelledStart(id: Int) async throws {
        let directory = NodeDirectory()
        let ports = try (0..<2).map { _ in try LoopbackPort.free() }
        for _ in 0..<2 {
            let log = LockedLines()
            let start = Task {
                try await Node.start(
                    directory.settings(ofNode: id, controllers: ports),
                    options: .patient(logging: log))
            }
            try await eventually { log.all.contains { $0.contains("0 logs") } }
            start.cancel()
            await #expect(throws: CancellationError.self) { try await start.value }
        }
    }

    @Test("a metadata record that cannot be replayed fails the start")
    func unreadableMetadata() async throws {
        let (directory, files) = (NodeDirectory(), PosixFileSystem())
        try await Node.start(directory.settings).stop()
        let path = "\(directory.path)/__cluster_metadata-0/00000000000000000000.log"
        let log = try files.readAll(path, limit: 1 << 20)
        var (batches, last) = (RecordBatches(log), RecordBatchHeader?.none)
        while let batch = try batches.next() { last = batch.header }
        let garbage = try batch(["not a metadata record"], key: nil)
        var writer = ByteWriter()
        writer.write(raw: log)
        writer.write(try #require(last).nextOffset.rawValue)
        writer.write(raw: garbage.slice(8..<12))
        writer.write(try #require(last).partitionLeaderEpoch.rawValue)
        writer.write(raw: garbage.slice(16..<garbage.count))
        try files.open(path, .replace).write(writer.finish(), at: 0)
        try files.remove("\(directory.path)/.kafka_cleanshutdown")

        for _ in 0..<2 {
            let error = await #expect(throws: NodeError.self) {
                try await Node.start(directory.settings)
            }
            #expect(error?.code == .cannotStart)
            #expect("\(try #require(error))".contains("offset"))
        }
    }

    @Test("a node whose id is taken over stops by itself and says why")
    func failure() async throws {
        let (directory, other) = (NodeDirectory(), NodeDirectory())
        let ports = [try LoopbackPort.free()]
        let controller = try await Node.start(directory.settings(ofNode: 1, controllers: ports))
        let failures = LockedLines()
        var options = Node.Options.patient()
        options.onFailure = { failures.append("\($0.code): \($0)") }
        let replaced = try await Node.start(
            directory.settings(ofNode: 2, controllers: ports), options: options)

        var request = UnregisterBrokerRequest()
        request.brokerId = 2
        #expect(try controller.connect().call(request, version: 0).errorCode == 0)
        let successor = try await Node.start(other.settings(ofNode: 2, controllers: ports))
        try await eventually { !failures.all.isEmpty }
        #expect(failures.all.count == 1)
        #expect(failures.all[0].hasPrefix("failed: another process has registered as broker 2"))
        #expect(await errorCode { try await replaced.createTopic("t") } == .failed)
        for node in [successor, controller] { await node.stop() }
    }

    @Test("a controller without a broker has no partitions")
    func controller() async throws {
        let node = try await Node.temporary([
            "process.roles": "controller", "listeners": "CONTROLLER://127.0.0.1:0",
            "controller.listener.names": "CONTROLLER",
        ])
        #expect(node.isRunning && node.bootstrapServers.isEmpty)
        #expect(await errorCode { try await node.createTopic("t") } == .rejected)
        #expect(await node.stop())
    }

    @Test("a daemon's last words stay text")
    func errorLine() {
        #expect(NodeProcess.errorLine("a\u{1b}[2J\nb", .brokerd) == "brokerd: a\\u{1b}[2J\\u{a}b\n")
    }
}
