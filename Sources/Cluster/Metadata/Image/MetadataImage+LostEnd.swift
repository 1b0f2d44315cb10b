package import ApusPrimitives
package import ApusWireProtocol

extension MetadataImage {
    /// Whether a replica that may have lost its newest records can stop counting as in sync or eligible. It is of no use to
    /// acks=all, so one other in-sync replica is enough.
    ///
    /// - Parameter doubtful: brokers that may be gone though they are not fenced.
    package func mayDisqualify(
        _ broker: BrokerID, from partition: PartitionImage, doubtful: Set<BrokerID> = []
    ) -> Bool {
        (partition.isr + partition.eligibleLeaderReplicas).contains(broker)
            && partition.isr.contains {
                $0 != broker && !doubtful.contains($0) && isAble($0, for: partition)
            }
    }
}

extension AlterPartitionRequest.PartitionData {
    /// For a withdrawal: the sender's log may have lost its newest records, so it must not stay eligible to lead.
    package var hasLostEnd: Bool {
        get { leaderRecoveryState == 1 }
        set { leaderRecoveryState = newValue ? 1 : 0 }
    }
}
