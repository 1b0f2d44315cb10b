package import ApusPrimitives

/// The producer in whose name a batch is written.
package struct TransactionalWriter: Hashable, Sendable {
    package let id: ProducerID
    package let epoch: ProducerEpoch

    package init(id: ProducerID, epoch: ProducerEpoch) {
        self.id = id
        self.epoch = epoch
    }

    /// As that of an `Identifier`, with another seed for each epoch.
    package func _rawHashValue(seed: Int) -> Int {
        id._rawHashValue(seed: seed ^ Int(epoch.rawValue))
    }
}

/// Records that are written within a transaction.
package struct TransactionalWrite: Sendable {
    package let writer: TransactionalWriter
    package let proof: TransactionProof
    /// Of the first record, where a producer that the partition does not know has to begin at 0: each
    /// transaction has an epoch of its own then (KIP-890).
    package let firstSequence: Int32

    package init(
        by writer: TransactionalWriter, _ proof: TransactionProof, firstSequence: Int32 = 0
    ) {
        self.writer = writer
        self.proof = proof
        self.firstSequence = firstSequence
    }
}

/// Why a partition may take records of a transaction (KIP-890). Otherwise records that were delayed
/// until the transaction had ended would begin another one, which nobody ever ends.
package enum TransactionProof: Hashable, Sendable {
    /// Nobody asks for one (`transaction.partition.verification.enable`).
    case unneeded
    /// In this leader epoch the transaction had records in the partition, and no marker.
    case open(LeaderEpoch)
    /// The coordinator said that the transaction has the partition, after this token was made and before
    /// any marker took it away.
    case verified(UInt64)
}
