import ApusCoordination
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Glibc
import LogCore
import Testing

@testable import ApusServer

/// `APUS_NODE_CYCLES=1000` runs so many cycles of a single node, and a twentieth as many of a cluster.
/// Without it there are three, of a single node.
@Suite("A node leaves nothing behind in its process")
struct NodeLeakTests {
    @Test("starts and stops leak no thread, descriptor or memory, and change no signal or limit")
    func cycles() async {
        // In a process of its own, where no other test starts threads.
        await #expect(processExitsWith: .success) { try await NodeCycles().check() }
    }

    @Test("a stopped quorum does not keep a request that it will never respond to")
    func requestAfterStop() throws {
        let cluster = try ClusterFixture(of: 1)
        try cluster.start([1])
        let member = try #require(cluster.nodes[1]).member
        let events = LockedLines()
        member.quorum.stop { events.append("stopped") }
        try eventually { events.all == ["stopped"] }
        weak var watched: LockedLines?
        do {
            let captured = LockedLines()
            watched = captured
            member.quorum.serve(.kraftVersions) { _ in withExtendedLifetime(captured) {} }
        }
        try eventually { watched == nil }
    }
}

private struct NodeCycles {
    private let count = PosixProcess.variable("APUS_NODE_CYCLES").flatMap { Int($0) } ?? 3

    /// What the runtime's caches may add, whatever the number of cycles. Each of Dispatch's threads keeps up
    /// to 1,024 used work items.
    private var memorySlack: Int {
        get throws {
            let dispatchThreads =
                try PosixFileSystem().list("/proc/self/task").count - threadIDs.count
            return (128 + 96 * dispatchThreads) << 10
        }
    }

    func check() async throws {
        // A test runner may have ignored it.
        signal(SIGPIPE, SIG_DFL)
        let (settings, threads) = (processSettings, try threadIDs)
        // The first cycles fill the runtime's caches.
        try await run(singleNodes: 1, clusters: min(count / 20, 1))
        try await eventually { try threadIDs.isSubset(of: threads) }
        let (descriptors, memory) = (try descriptorCount, try memoryInUse())

        try await run(singleNodes: count, clusters: count / 20)
        try await eventually { try threadIDs.isSubset(of: threads) }
        #expect(try descriptorCount == descriptors)
        let growth = try memoryInUse() - memory
        #expect(try growth < memorySlack, "the heap grew by \(growth) bytes")
        #expect(processSettings == settings)
    }

    private func run(singleNodes: Int, clusters: Int) async throws {
        for _ in 0..<singleNodes { try await expectReleased(by: useSingleNode) }
        for _ in 0..<clusters {
            try await expectReleased(by: useCluster)
            try await expectReleased(by: cancelStart)
        }
    }

    /// Nearly every part of a node refers to its log hook, so a retain cycle keeps the hook's lines alive.
    private func expectReleased(by cycle: (LockedLines) async throws -> Void) async throws {
        weak var watched: LockedLines?
        do {
            let log = LockedLines()
            watched = log
            try await cycle(log)
        }
        try await eventually { watched == nil }
    }

    /// Stops a node while a client, a transaction and a reader are still there.
    private func useSingleNode(_ log: LockedLines) async throws {
        let node = try await Node.temporary(
            ["metrics.listener": "127.0.0.1:0", "console.listener": "127.0.0.1:0"],
            options: .patient(logging: log))
        let partition = try await node.firstPartition()
        let reader = Task { try await partition.values(.max) }
        try await partition.append("a")
        let client = try node.connect()
        try client.commit("g", "t", [(0, 1)])
        let producer = TransactionalClient { _ in client }
        try producer.begin()
        #expect(try producer.send(["open"], to: "t") == 0)
        _ = try client.send(fetchRequest("t", from: 2, maxWaitMs: .max), version: 12)
        #expect(await node.stop())
        _ = try await reader.value
    }

    private func useCluster(_ log: LockedLines) async throws {
        let cluster = try await TemporaryCluster.start(options: .patient(logging: log))
        try await cluster.nodes[0].createTopic("t")
        try await cluster.restart(try await cluster.append("a"))
        try await cluster.append("b")
        try cluster.nodes[0].connect().createTopic("u")
        await cluster.stop()
    }

    /// Cancels a start during the search for a cluster, and one that waits for the quorum.
    private func cancelStart(_ log: LockedLines) async throws {
        let directory = NodeDirectory()
        let ports = try (0..<2).map { _ in try LoopbackPort.free() }
        func start(_ id: Int) -> Task<Node, any Error> {
            Task {
                try await Node.start(
                    directory.settings(ofNode: id, controllers: ports),
                    options: .patient(logging: log))
            }
        }
        func cancel(_ id: Int) async throws {
            let (seen, start) = (log.all.count, start(id))
            try await eventually { log.all.dropFirst(seen).contains { $0.contains(" logs, ") } }
            start.cancel()
            await #expect(throws: CancellationError.self) { try await start.value }
        }
        try await cancel(1)
        try await cancel(3)
        let starts = [start(1), start(2)]
        var nodes: [Node] = []
        for start in starts { nodes.append(try await start.value) }
        await withDiscardingTaskGroup { group in
            for node in nodes { group.addTask { await node.stop() } }
        }
        try await cancel(1)
    }

    /// Without Dispatch's threads, which come and go as they like. They are named after the queue that they
    /// last served, such as `root.default-qos`.
    private var threadIDs: Set<String> {
        get throws {
            let files = PosixFileSystem()
            return Set(
                try files.list("/proc/self/task").filter { id in
                    guard let name = files.systemFile("/proc/self/task/\(id)/comm") else {
                        return false
                    }
                    return !name.contains("qos") && !name.hasPrefix("DispatchWorker")
                })
        }
    }

    private var descriptorCount: Int {
        get throws { try PosixFileSystem().list("/proc/self/fd").count }
    }

    /// The bytes that malloc has handed out, from the totals at the end of its report.
    private func memoryInUse() throws -> Int {
        typealias Report = @convention(c) (CInt, UnsafeMutablePointer<FILE>) -> CInt
        let report = unsafe unsafeBitCast(dlsym(nil, "malloc_info"), to: Report.self)
        var buffer = [UInt8](repeating: 0, count: 1 << 20)
        unsafe buffer.withUnsafeMutableBytes { bytes in
            guard let stream = unsafe fmemopen(bytes.baseAddress, bytes.count, "w") else { return }
            _ = unsafe report(0, stream)
            unsafe fclose(stream)
        }
        let lines = String(decoding: buffer.prefix { $0 != 0 }, as: UTF8.self).split(
            separator: "\n")
        func size(_ type: String) throws -> Int {
            let line = lines.last { $0.contains("type=\"\(type)\"") }
            guard let text = line?.split(separator: "\"").dropLast().last, let size = Int(text)
            else { throw FixtureError("malloc_info reports no total of type \(type)") }
            return size
        }
        return try size("current") + size("mmap") - size("fast") - size("rest")
    }

    /// The limits, and which of the standard signals are ignored or caught.
    private var processSettings: [String] {
        let files = PosixFileSystem()
        let signals = (files.systemFile("/proc/self/status") ?? "").split(separator: "\n")
            .filter { $0.hasPrefix("SigIgn") || $0.hasPrefix("SigCgt") }
            .map { "\((UInt64($0.suffix(16), radix: 16) ?? 0) & 0x7fff_ffff)" }
        #expect(signals.count == 2)
        return signals + [files.systemFile("/proc/self/limits") ?? ""]
    }
}
