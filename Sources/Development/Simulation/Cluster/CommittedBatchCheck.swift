internal import ApusMetadata
internal import ApusPrimitives

/// Checks that no committed batch leaves an undamaged disk unless an operator asked.
///
/// It sees every call by which a node truncates, deletes or replaces a segment of the topic. A batch is committed once
/// a consumer has read it. It may go only if:
/// - another segment on that disk has it, such as a tail that was set aside;
/// - a power cut of that node left it behind damage, and the log is still damaged;
/// - a reassignment took the replica from the node, and the whole directory goes;
/// - it was first read two leader epochs after it was written, and the node was out of sync then and is now. A leader in
///   between may have lacked it, and the truncation for that leader can end after the next one has committed it;
/// - a backup brought it back after every replica had lost it. `PartitionHistory` judges that loss.
///
/// `@unchecked Sendable`: the thread that runs the agenda and those of its processes take turns.
final class CommittedBatchCheck: @unchecked Sendable {
    private let topic: SimulatedTopic
    private let judge: Judge
    private let nodeIDs: [Int]
    private weak var scene: ClusterScene?
    /// By partition, the nodes that a reassignment has left out.
    private var unassigned: [Set<Int>]
    /// By partition, the replicas that were last asked for.
    private var assigned: [Int: [Int32]] = [:]
    /// By node and partition, the batches that a power cut has taken, or left behind damage.
    private var stranded: [Int: [Set<StoredLog.Batch>]] = [:]
    /// By node, the batches of its backup that the cluster no longer had.
    private var revived: [Int: [Set<StoredLog.Batch>]] = [:]

    /// The nodes must not have started yet.
    init(_ topic: SimulatedTopic, in scene: ClusterScene) {
        (self.topic, judge, nodeIDs) = (topic, scene.judge, scene.nodes.map(\.id))
        unassigned = topic.histories.map { _ in [] }
        self.scene = scene
        for node in scene.nodes {
            node.whenDiscarding = { [weak self, id = node.id] in self?.check($0, on: $1, of: id) }
            node.afterPowerLoss = { [weak self, unowned node] in self?.notePowerLoss(of: node) }
        }
    }

    /// An operator asks that only these nodes keep the partition.
    func noteReassignment(of partition: Int, to replicas: [Int32]) {
        if assigned.updateValue(replicas, forKey: partition) != replicas {
            judge.note(.reassignment)
        }
        unassigned[partition].formUnion(nodeIDs.filter { !replicas.contains(Int32($0)) })
    }

    /// Call this before a node is restored, and before any fault that comes with the restore.
    func noteRestore(of node: Int, from backup: DiskState, among nodes: [SimulatedNode]) {
        revived[node] = topic.histories.map { history in
            let present = nodes.flatMap { StoredLog(of: history.name, on: $0.content).batches }
            return Set(StoredLog(of: history.name, on: backup).batches).subtracting(present)
        }
        judge.note(.strandedBatch, times: revived[node]?.joined().count ?? 0)
    }

    private func notePowerLoss(of node: SimulatedNode) {
        var all = stranded[node.id] ?? topic.histories.map { _ in [] }
        for (index, history) in topic.histories.enumerated() {
            let before = StoredLog(of: history.name, on: node.contentAtPowerLoss).batches
            let cut = Set(before).subtracting(
                Self.undamaged(StoredLog(of: history.name, on: node.content)))
            judge.note(.strandedBatch, times: cut.count)
            all[index].formUnion(cut)
        }
        stranded[node.id] = all
    }

    private static func undamaged(_ log: StoredLog) -> [StoredLog.Batch] {
        let batches = log.batches
        return batches.first?.start == 0 ? batches : []
    }

    /// Whether the server has renamed the file, or its directory, in order to delete it.
    private static func isDoomed(_ path: String) -> Bool {
        DiskState.components(path).contains { $0.hasSuffix(".deleted") || $0.hasSuffix("-delete") }
    }

    private static func path(_ path: String, belongsTo partition: String) -> Bool {
        DiskState.components(path).contains { $0.hasPrefix(partition) }
    }

    private func check(_ discard: Discard, on disk: DiskState, of node: Int) {
        // Most calls concern indexes, snapshots and checkpoints, and must cost little.
        let isFile = disk.size(discard.path) != nil
        guard !isFile || discard.path.hasSuffix(".log"), !Self.isDoomed(discard.path),
            discard.newPath.map(Self.isDoomed) ?? true,
            let index = topic.histories.firstIndex(where: {
                Self.path(discard.path, belongsTo: $0.name)
            })
        else { return }
        let name = topic.histories[index].name
        let components = DiskState.components(discard.path)
        // A copy for a move to another log directory is not the replica yet.
        if components[1].hasSuffix("-future") { return }
        let directory = "/\(components[0])/\(name)"
        let isUnassigned = discard.path == directory && unassigned[index].contains(node)
        if judge.excuse(.reassignedReplica, if: isUnassigned) { return }

        let affected =
            isFile ? [discard.path] : disk.paths.filter { $0.hasPrefix(discard.path + "/") }
        var lost = affected.flatMap { batches(in: $0, from: discard.position, on: disk) }
            .filter(topic.committed[index].contains)
        if let revived = revived[node]?[index] {
            judge.excuse(.revivedBatches, if: lost.contains(where: revived.contains))
            lost.removeAll(where: revived.contains)
        }
        if lost.isEmpty { return }
        if discard.path.hasPrefix(directory + "/"), let stranded = stranded[node]?[index] {
            let damaged = stranded.subtracting(Self.undamaged(StoredLog(directory, on: disk)))
            judge.excuse(.damagedLog, if: lost.contains(where: damaged.contains))
            lost.removeAll(where: damaged.contains)
            if lost.isEmpty { return }
        }
        let others = disk.paths.filter {
            $0.hasSuffix(".log") && Self.path($0, belongsTo: name) && !Self.isDoomed($0)
                && !affected.contains($0)
        }
        let kept = others.flatMap { batches(in: $0, on: disk) }
        let gone = Set(lost).subtracting(kept)
        guard let first = gone.min(by: { $0.start < $1.start }) else { return }
        let isLate = isFile && isOvertaken(node, by: gone, of: index)
        if judge.excuse(.overtakenTruncation, if: isLate) { return }
        judge.accuse("node \(node) discards committed records of \(name): \(first.text)")
    }

    private func isOvertaken(_ node: Int, by batches: Set<StoredLog.Batch>, of index: Int) -> Bool {
        let id = BrokerID(Int32(node))
        return batches.allSatisfy { topic.committedLate[index][$0]?.contains(id) == false }
            && topic.partition(index, in: scene?.newestImage)?.isr.contains(id) == false
    }

    private func batches(
        in path: String, from position: Int = 0, on disk: DiskState
    ) -> [StoredLog.Batch] {
        guard disk.size(path) ?? 0 > position, let content = disk.content(path) else { return [] }
        return StoredLog.Batch.all(in: Bytes(Array(content[position...])))
    }
}
