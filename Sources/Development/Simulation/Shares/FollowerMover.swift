internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// Removes a follower from a partition of the share group's topic, and adds it again, as a balancer would. Each
/// removal begins a leader epoch. It checks nothing.
///
/// `@unchecked Sendable`: see `SideClient`.
final class FollowerMover: SideClient, @unchecked Sendable {
    private let partitions: Int

    init(partitions: Int, in scene: ClusterScene, seed: UInt64) {
        self.partitions = partitions
        super.init("mover", pace: 300...2500, in: scene, seed: seed)
    }

    override func step() {
        let index = Int32(random.below(partitions))
        guard let image = partition(ShareRules.topic, index), image.leader != .none else {
            return stepLater()
        }
        var followers = scene.nodes.map { Int32($0.id) }.filter { $0 != image.leader.rawValue }
        if image.replicas.count > followers.count {
            followers.remove(at: random.below(followers.count))
        }
        let replicas = [image.leader.rawValue] + followers
        scene.trace?(.info, "partition \(index) is to move to \(replicas)")
        let request = AlterPartitionReassignmentsRequest(
            ShareRules.topic, [index], replicas: replicas)
        link.askAnyone(request, version: 0) { [self] _ in stepLater() }
    }
}
