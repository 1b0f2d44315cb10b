import ApusServer
import LogCore

/// One program's copy of the store. Every change is a record in a replicated partition, and every copy applies
/// the same records in the same order.
actor Replica {
    private let node: Node
    private let changes: ReplicatedPartition
    private var values: [RecordBytes: RecordBytes] = [:]
    /// The offset after the last record in `values`.
    private var applied: Int64 = 0

    /// - Parameter ports: where the three programs find each other, in the order of their ids.
    init(id: Int, directory: String, ports: [Int]) async throws {
        var options = Node.Options()
        options.timeout = .seconds(120)
        options.onMessage = { level, line in
            if level == .error { report("node \(id): \(line)") }
        }
        options.onFailure = { error in report("node \(id) has stopped: \(error)") }

        let voters = ports.enumerated().map { "\($0 + 1)@127.0.0.1:\($1)" }
        let settings = [
            "node.id": "\(id)",
            "log.dirs": directory,
            "listeners": "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:\(ports[id - 1])",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": voters.joined(separator: ","),
        ]
        node = try await Node.start(settings, options: options)

        try await node.createTopic(
            "changes", partitions: 1, replicationFactor: 3,
            settings: ["min.insync.replicas": "2", "cleanup.policy": "compact"])
        changes = try await node.partition(0, of: "changes")
    }

    /// Keeps this copy up to date until the node stops.
    func applyChanges() async throws {
        for try await record in changes.follow(from: .earliest) {
            if let key = record.key { values[key.detached()] = record.value?.detached() }
            applied = record.offset + 1
        }
    }

    /// Sets a value, or deletes it. Only the leader can.
    func set(_ key: RecordBytes, to value: RecordBytes?) async throws -> String {
        do {
            let appended = try await changes.append(value, key: key, acks: .all)
            return "version \(appended.offset + 1)"
        } catch let error as NodeError where error.code == .notLeader {
            return error.leader.map { "ask \($0)" } ?? "retry"
        } catch let error as NodeError where [.notEnoughReplicas, .timedOut].contains(error.code) {
            // Setting a value twice does no harm.
            return "retry"
        }
    }

    /// Any copy can be read. A client that names the version of its last change sees that change.
    func get(_ key: RecordBytes, version: Int64) -> String {
        guard applied >= version else { return "retry" }
        return values[key].map { "value \($0)" } ?? "none"
    }

    func stop() async { await node.stop() }
}
