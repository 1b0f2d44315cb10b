import ApusLogEngine
import ApusPrimitives
import ApusServer
import ApusTestSupport
import LogCore
import Testing

extension Node.Options {
    /// Calls wait as long as a busy machine may need.
    static func patient(logging log: LockedLines? = nil) -> Node.Options {
        var options = Node.Options()
        options.timeout = .seconds(HangDeadline.seconds)
        if let log { options.onMessage = { _, line in log.append(line) } }
        return options
    }
}

extension Node {
    func connect() throws -> TestClient {
        let port = bootstrapServers.split(separator: ":").last.flatMap { UInt16($0) }
        return try TestClient(port: try #require(port))
    }

    /// Partition 0 of a topic, which is created if necessary.
    func firstPartition(
        of topic: String = "t", settings: [String: String] = [:]
    ) async throws -> ReplicatedPartition {
        try await createTopic(topic, settings: settings)
        return try await partition(0, of: topic)
    }
}

extension ReplicatedPartition {
    /// The values of the first records from a position on.
    func values(_ count: Int, from position: ReadPosition = .earliest) async throws -> [String] {
        var values: [String] = []
        for try await record in follow(from: position) {
            values.append(record.value?.string ?? "")
            if values.count == count { break }
        }
        return values
    }
}

extension TemporaryCluster {
    /// Appends to partition 0 of topic t through whichever node leads it, and returns that node.
    @discardableResult func append(_ value: String) async throws -> Node {
        var leader: Node?
        try await eventually {
            for node in nodes where node.isRunning {
                let code = await errorCode {
                    try await node.partition(0, of: "t").append(RecordBytes(value))
                }
                guard let code else {
                    leader = node
                    return true
                }
                try #require([.notLeader, .notEnoughReplicas].contains(code))
            }
            return false
        }
        return try #require(leader)
    }
}

/// The code of the `NodeError` that `body` throws; nil if it throws nothing.
func errorCode(_ body: () async throws -> Any) async -> NodeError.Code? {
    do {
        _ = try await body()
    } catch let error as NodeError {
        return error.code
    } catch {
        Issue.record(error)
    }
    return nil
}

/// A directory that is deleted with this object.
final class NodeDirectory: Sendable {
    let path = "/tmp/apus-embedded-\(UUID128.random(PosixRandom()))"

    deinit { removeTree(path) }

    /// For a single node on any port.
    var settings: [String: String] {
        ["log.dirs": path, "listeners": "PLAINTEXT://127.0.0.1:0", "num.network.threads": "2"]
    }

    /// For a node of the cluster whose controllers have the ids 1 and up, and listen on `ports`.
    func settings(ofNode id: Int, controllers ports: [UInt16]) -> [String: String] {
        let isController = id <= ports.count
        let own = isController ? ",CONTROLLER://127.0.0.1:\(ports[id - 1])" : ""
        return [
            "node.id": "\(id)", "log.dirs": "\(path)/\(id)", "num.network.threads": "1",
            "process.roles": isController ? "broker,controller" : "broker",
            "listeners": "PLAINTEXT://127.0.0.1:0\(own)", "controller.listener.names": "CONTROLLER",
            // Setting it keeps leaders in place when a busy machine stalls a node.
            "broker.session.timeout.ms": "9000",
            "controller.quorum.voters": ports.enumerated().map { "\($0 + 1)@127.0.0.1:\($1)" }
                .joined(separator: ","),
        ]
    }
}
