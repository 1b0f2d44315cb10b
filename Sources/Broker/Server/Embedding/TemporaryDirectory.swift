internal import ApusPrimitives

/// The data of temporary nodes, under `TMPDIR`. It is deleted when the last reference goes.
final class TemporaryDirectory: Sendable {
    private let path: String

    init() throws(NodeError) {
        let parent = PosixProcess.variable("TMPDIR").flatMap { $0.isEmpty ? nil : $0 } ?? "/tmp"
        path = "\(parent)/apus-node-\(UUID128.random(PosixRandom()))"
        do throws(FileError) {
            try PosixFileSystem().createDirectory(path)
        } catch {
            throw NodeError(.cannotStart, "\(error)")
        }
    }

    deinit { PosixFileSystem().removeTree(path) }

    /// The default settings of a temporary node: small, and quick to form groups. It does not wait for the disk, because
    /// its data is deleted anyway.
    func settings(ofNode id: Int) -> [String: String] {
        [
            "node.id": "\(id)", "log.dirs": "\(path)/\(id)",
            "listeners": "PLAINTEXT://127.0.0.1:0", "num.network.threads": "1",
            "group.initial.rebalance.delay.ms": "0", "offsets.topic.num.partitions": "2",
            "transaction.state.log.num.partitions": "2",
            "share.coordinator.state.topic.num.partitions": "2",
            "log.acknowledge.after.flush": "false",
        ]
    }
}
