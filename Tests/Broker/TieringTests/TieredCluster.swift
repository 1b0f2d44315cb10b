import ApusLogEngine
import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import LogCore
import Testing

@testable import ApusReplication
@testable import ApusServer

/// Nodes in this process whose bucket is a directory, with tiny pieces and no waiting. Node 1 is the controller.
final class TieredCluster {
    struct Failure: Error { let text: String }
    private final class Lines: Sendable { let all = Guarded<[String]>([]) }

    let directory: String
    var bucket: String { directory + "/bucket" }
    /// Count from a node's next start on.
    var settings: [String: String]
    private(set) var nodes: [Int: Node] = [:]
    private let lines = Lines()
    private let files = PosixFileSystem()
    private let port: UInt16

    /// Runs `body` with nodes 1 to `count`, and removes them afterwards.
    static func run(
        nodes count: Int = 1, _ settings: [String: String] = [:],
        _ body: (TieredCluster) async throws -> Void
    ) async throws {
        let cluster = try TieredCluster(settings)
        var failure: (any Error)?
        do {
            for id in 1...count { try await cluster.start(id) }
            try await body(cluster)
        } catch {
            failure = Failure(text: "\(error)\n" + cluster.log.suffix(20).joined(separator: "\n"))
        }
        for id in cluster.nodes.keys.sorted().reversed() { await cluster.stop(id) }
        cluster.files.removeTree(cluster.directory)
        if let failure { throw failure }
    }

    private init(_ given: [String: String]) throws {
        directory = "/tmp/apus-tiering-\(UUID128.random(PosixRandom()))"
        try files.createDirectory(directory)
        port = try LoopbackPort.free()
        settings = [
            "remote.storage.url": "file://\(directory)/bucket", "remote.storage.interval.ms": "10",
            "log.local.retention.bytes": "0", "log.retention.ms": "-1",
            "log.retention.check.interval.ms": "1000", "num.network.threads": "1",
            "controller.listener.names": "CONTROLLER", "broker.session.timeout.ms": "9000",
            "controller.quorum.voters": "1@127.0.0.1:\(port)", "offsets.topic.num.partitions": "1",
            "share.coordinator.state.topic.num.partitions": "1",
            "transaction.partition.verification.enable": "false",
            "log.acknowledge.after.flush": "false",
        ]
        let tiny = [
            "piece.bytes": 700, "small.piece.bytes": 200, "page.entries": 4, "range.bytes": 512,
            "append.interval.ms": 2, "disk.percent": 100,
        ]
        for (name, value) in tiny { settings["internal.remote.storage.\(name)"] = "\(value)" }
        settings.merge(given) { $1 }
    }

    var log: [String] { lines.all.withLock { $0 } }

    // MARK: Nodes and the bucket

    func start(_ id: Int) async throws {
        var own = settings
        own["node.id"] = "\(id)"
        own["log.dirs"] = "\(directory)/\(id)a,\(directory)/\(id)b"
        own["process.roles"] = id == 1 ? "broker,controller" : "broker"
        own["listeners"] =
            "PLAINTEXT://127.0.0.1:0" + (id == 1 ? ",CONTROLLER://127.0.0.1:\(port)" : "")
        var options = Node.Options()
        options.timeout = .seconds(HangDeadline.seconds)
        options.onMessage = { [lines] _, line in lines.all.withLock { $0.append("\(id): \(line)") }
        }
        nodes[id] = try await Node.start(own, options: options)
    }

    func stop(_ id: Int) async { _ = await nodes.removeValue(forKey: id)?.stop() }

    func restart(_ id: Int = 1) async throws {
        await stop(id)
        try await start(id)
    }

    /// Puts a file in the directory's place, so that every request fails.
    func breakBucket() throws {
        try files.rename(bucket, to: bucket + ".away")
        _ = try files.open(bucket, .replace)
    }

    func mendBucket() throws {
        try files.remove(bucket)
        try files.rename(bucket + ".away", to: bucket)
    }

    // MARK: What nodes know

    func node(_ id: Int = 1) throws -> Node { try #require(nodes[id]) }
    func view(_ id: Int = 1) throws -> ClusterView { try node(id).calls.broker.view.now }

    func log(of topic: String, _ index: Int32 = 0, on id: Int = 1) throws -> Log {
        try view(id).replica(topic, index).currentLog
    }

    func head(of topic: String, _ index: Int32 = 0) throws -> ArchiveHead? {
        try view().image.topic(named: topic)?.archive?.head(of: PartitionIndex(index))
    }

    func backlog() throws -> ArchiveService.Backlog {
        try #require(node().calls.broker.archives).backlog()
    }

    /// Waits until the replica has no record on its disk.
    func evict(_ topic: String, _ index: Int32 = 0, on id: Int = 1) async throws {
        try await retry(until: "\(topic) is evicted on \(id)") {
            let log = try log(of: topic, index, on: id)
            return try log.logEndOffset > .zero && log.logStartOffset == log.logEndOffset
        }
    }

    /// Moves the first partition of topic "t", and waits until that is done.
    func assign(_ replicas: [Int32]) async throws {
        var request = AlterPartitionReassignmentsRequest()
        (request.timeoutMs, request.topics) = (HangDeadline.requestMilliseconds, [.init()])
        (request.topics[0].name, request.topics[0].partitions) = ("t", [.init()])
        request.topics[0].partitions[0].replicas = replicas
        #expect(try await send(request, 0).responses[0].partitions[0].errorCode == 0)
        try await retry(until: "reassigned") {
            let leader = try view(Int(replicas[0])).image.topic(named: "t")?.partitions[0]
            return leader?.isr.map(\.rawValue).sorted() == replicas.sorted()
                && leader?.replicas.count == replicas.count
        }
    }

    /// Like `eventually`, but an error counts as "not yet".
    func retry(
        until what: String, file: String = #fileID, line: Int = #line,
        _ holds: () async throws -> Bool
    ) async throws {
        try await eventually(what, every: .milliseconds(20), file: file, line: line) {
            (try? await holds()) == true
        }
    }
}
