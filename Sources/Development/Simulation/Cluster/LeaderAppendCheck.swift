internal import ApusMetadata
internal import ApusPrimitives

/// Checks that a node appends no batch of an earlier leader epoch once it has published that it leads.
///
/// Such a batch is a former leader's, and was copied after the node had stopped following. Readers would rarely
/// notice, because the followers truncate and fetch again. So this check watches the disk. A repair writes
/// old batches too, but over bytes that are already there.
///
/// Inputs: each append to a segment of the topic, and each node's metadata between two steps of the agenda.
///
/// `@unchecked Sendable`: the thread that runs the agenda and those of its processes take turns.
final class LeaderAppendCheck: @unchecked Sendable {
    private struct Knowledge {
        let run: UInt64
        let metadataOffset: Offset
        /// By directory name, the leader epochs of the partitions that the node leads.
        var epochs: [Substring: Int32] = [:]
    }

    private let topic: String
    private let judge: Judge
    private let nodes: [SimulatedNode]
    /// By node, while it is up.
    private var known: [Int: Knowledge] = [:]

    /// The nodes must not have started yet.
    init(of topic: String, in scene: ClusterScene) {
        (self.topic, judge, nodes) = (topic, scene.judge, scene.nodes)
        for node in nodes {
            node.whenAppending = { [weak self, weak node] in
                if let node { self?.check($1, to: $0, on: node) }
            }
        }
        scene.afterEachStep = { [weak self] in self?.readMetadata() }
    }

    /// A write cannot ask the node itself, because that takes a lock at which its thread might pause.
    private func readMetadata() {
        for node in nodes {
            guard node.isUp else {
                known[node.id] = nil
                continue
            }
            let offset = node.metadataOffset
            if let old = known[node.id], old.run == node.runs, old.metadataOffset == offset {
                continue
            }
            var new = Knowledge(run: node.runs, metadataOffset: offset)
            for partition in node.image?.topic(named: topic).map({ Array($0.partitions) }) ?? []
            where partition.leader.rawValue == node.id {
                new.epochs["\(topic)-\(partition.index)"] = partition.leaderEpoch.rawValue
            }
            known[node.id] = new
        }
    }

    private func check(_ bytes: Bytes, to path: String, on node: SimulatedNode) {
        // A process can end, and the next one replay its journal, within one step.
        guard path.hasSuffix(".log"), let directory = path.split(separator: "/").dropLast().last,
            let knowledge = known[node.id], knowledge.run == node.runs,
            let epoch = knowledge.epochs[directory],
            let batch = StoredLog.Batch.all(in: bytes).first
        else { return }
        judge.require(
            batch.epoch >= epoch,
            "node \(node.id) leads \(directory) in epoch \(epoch), and appends \(batch.text)")
    }
}
