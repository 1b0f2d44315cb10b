internal import ApusPrimitives
internal import ApusRecordFormat

/// Follows a log's transactions batch by batch, to find aborted data and markers that are no longer
/// needed. It must see only batches below the last stable offset.
///
/// Inputs: data batches and markers, in order.
/// States of a producer: no transaction; an aborted one, with or without data seen; a committed one
/// with data seen. A marker ends each.
struct TransactionTrail {
    /// The aborted transactions that start after the batches seen so far, in reverse order.
    private var upcoming: [AbortedTransaction]
    private var aborted: [ProducerID: Aborted] = [:]
    /// Producers with data of a transaction that was not aborted.
    private var committing: Set<ProducerID> = []

    private struct Aborted {
        let transaction: AbortedTransaction
        var hasData = false
    }

    /// Whether a control batch is still needed.
    enum Marker: Equatable {
        /// Its transaction still has data in the log, or it is not a transaction marker. For an abort,
        /// readers also need the entry in the transaction index.
        case needed(AbortedTransaction?)
        /// Its transaction has no data left, so it is removed after its delete horizon.
        case spent
    }

    /// - Parameter aborted: the entries of the log's transaction indexes, in any order.
    init(aborted: [AbortedTransaction]) {
        upcoming = aborted.sorted {
            ($0.firstOffset, $0.lastOffset) > ($1.firstOffset, $1.lastOffset)
        }
    }

    /// Applies a data batch. Returns true if its transaction was aborted.
    mutating func isAborted(_ header: RecordBatchHeader) -> Bool {
        begin(upTo: header.lastOffset)
        guard header.attributes.isTransactional else { return false }
        if aborted[header.producerID] != nil {
            aborted[header.producerID]?.hasData = true
            return true
        }
        committing.insert(header.producerID)
        return false
    }

    /// Applies a control batch.
    ///
    /// - Parameter control: its record; nil if cleaning has emptied the batch.
    mutating func note(_ header: RecordBatchHeader, _ control: ControlRecord?) -> Marker {
        begin(upTo: header.lastOffset)
        switch control {
        case .endTransaction(.abort, _):
            guard let ended = aborted.removeValue(forKey: header.producerID), ended.hasData else {
                return .spent
            }
            return .needed(ended.transaction)
        case .endTransaction(.commit, _):
            return committing.remove(header.producerID) == nil ? .spent : .needed(nil)
        case nil: return .spent
        default: return .needed(nil)
        }
    }

    private mutating func begin(upTo offset: Offset) {
        while let next = upcoming.last, next.firstOffset <= offset {
            upcoming.removeLast()
            if aborted[next.producerID] == nil {
                aborted[next.producerID] = Aborted(transaction: next)
            }
        }
    }
}
