package import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

package typealias TransactionEffect = ShardEffect<
    TransactionAppend, TransactionAnswer, TransactionTimer, MarkerOrder
>

/// What a shard of transactions may want to be woken for. At most one timer of a key runs.
package enum TransactionTimer: Hashable, Sendable {
    /// Transactions that take too long are aborted.
    case timeouts
    /// Ids that nobody has used for long are forgotten.
    case expiry
    /// The fences that follow from a loss of records are written.
    case fences
    /// The log did not take the record that ends the id's transaction: once more.
    case completion(ExactString)
    /// Requests for the id's next transaction have waited long enough.
    case patience(ExactString)
}

/// Markers that end a transaction in its partitions.
package struct MarkerOrder: Sendable {
    package let transactionalID: String
    /// Names the order among all of the shard: an answer that comes late must not end a later
    /// transaction.
    package let number: UInt64
    package let producer: TransactionalWriter
    package let outcome: TransactionalProducer.Outcome
    /// In order; never empty.
    package let partitions: [TopicPartition]
    /// That of the client, by which partitions judge the marker's epoch.
    package let transactionVersion: Int16
}

/// The next state of a transactional id, and what follows when it is in the log.
package struct TransactionAppend: ShardAppend {
    package let id: String
    /// nil: the id has expired.
    package let producer: TransactionalProducer?
    /// The epoch whose holder may ask again for what it got.
    package let lastEpoch: ProducerEpoch
    let valueVersion: Int16
    let purpose: Purpose

    package enum Purpose: Sendable {
        case answer(ShardTicket, TransactionResult)
        /// The end of a transaction whose markers are written.
        case completion
        /// A fence after a loss of records. It is tried again if the log refuses it.
        case fence
        /// Nobody waits for it.
        case upkeep
    }

    package var transaction: TransactionalWrite? { nil }

    package var encodedRecords: [EncodedRecord] {
        var key = TransactionLogKey()
        key.transactionalId = id
        let value = producer?.value.versionPrefixed(valueVersion)
        return [EncodedRecord(key: key.encoded(), value: value)]
    }
}

package enum TransactionAnswer: ShardAnswer {
    case result(TransactionResult)
    /// For each partition that was asked about, in order.
    case verified([ErrorCode])
    case described(DescribeTransactionsResponse.TransactionState)
    case listed([ListTransactionsResponse.TransactionState])

    package var content: any Sendable {
        switch self {
        case .result(let result): result
        case .verified(let codes): codes
        case .described(let state): state
        case .listed(let states): states
        }
    }
}

/// What became of a request that concerns one transactional id.
package struct TransactionResult: Equatable, Sendable {
    package var code: ErrorCode
    /// Who the client's producer is from now on, where it asked for that.
    package var producer: TransactionalWriter?
    /// The request needs a producer id that nobody has: it is to come again with one. Nothing has
    /// changed.
    package var needsProducerID = false

    package init(_ code: ErrorCode = .noError, producer: TransactionalWriter? = nil) {
        self.code = code
        self.producer = producer
    }
}
