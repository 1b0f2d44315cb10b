package import ApusBalancing
internal import ApusMetadata
package import ApusPrimitives
internal import ApusWireProtocol

extension ControllerMachine {
    /// nil while the balancer is off.
    var balanceSettings: BalanceSettings? { schema.balanceSettings(in: image) }

    /// Starts those of a round's moves that still fit the metadata, and returns them. A round without moves may
    /// elect preferred leaders instead.
    ///
    /// - Parameter mayHandOver: as for `electLeaders`.
    package func start(
        _ round: Balancer.Round, mayHandOver: (TopicIDPartition) -> Bool = { _ in true }
    ) -> Decision<
        [BalancePlan.Move]
    > {
        guard balanceSettings != nil else { return Decision([]) }
        if round.moves.isEmpty {
            let records =
                round.electsLeaders ? electPreferredLeaders(mayHandOver: mayHandOver).records : []
            return Decision([], records: records, isAtomic: false)
        }
        var (started, records) = ([BalancePlan.Move](), [MetadataRecord]())
        for move in round.moves.prefix(Self.recordLimit) {
            guard let topic = image.topic(named: move.partition.topic),
                let partition = topic[move.partition.partition],
                partition.targetReplicas == move.current,
                move.added.allSatisfy({ id in
                    image.broker(id).map { $0.isActive && !image.isCordoned($0) } ?? false
                })
            else { continue }
            var change = PartitionChange(partition)
            change.after = reassigned(partition, to: move.target)
            guard let record = change.record(of: topic.id, in: image) else { continue }
            records.append(record)
            started.append(move)
        }
        return Decision(started, records: records, isAtomic: false)
    }
}
