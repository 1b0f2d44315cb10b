internal import ApusMetadata
internal import ApusPrimitives

extension [SimulatedNode] {
    /// The newest that any of them knows of the cluster.
    var image: MetadataImage? {
        self.max { $0.metadataOffset < $1.metadataOffset }?.image
    }

    /// Whether all of them know the same.
    var agree: Bool { allSatisfy { $0.metadataOffset == first?.metadataOffset } }

    /// Who coordinates a group, by the newest metadata.
    func coordinator(of group: String) -> CoordinatorTerm? {
        let image = image
        let partition = image?.partition(coordinating: group, in: "__consumer_offsets")
        return partition.flatMap { image?.partition($0) }.map {
            CoordinatorTerm(leader: $0.leader.rawValue, epoch: $0.leaderEpoch)
        }
    }
}

/// One leader epoch of a coordinator's partition.
struct CoordinatorTerm: Equatable {
    let leader: Int32
    let epoch: LeaderEpoch
}
