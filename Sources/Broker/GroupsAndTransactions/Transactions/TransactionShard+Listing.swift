internal import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

extension TransactionShard {
    /// The transaction of an id as it stands (KIP-664).
    package mutating func describe(_ id: String, _ call: ShardCall) -> [TransactionEffect] {
        var state = DescribeTransactionsResponse.TransactionState()
        state.transactionalId = id
        guard let producer = entries[id]?.producer else {
            state.errorCode = ErrorCode.transactionalIdNotFound.rawValue
            return [.answer(call.ticket, .described(state))]
        }
        state.transactionState = producer.status.name
        state.transactionTimeoutMs = producer.timeout
        state.transactionStartTimeMs = producer.start.rawValue
        state.producerId = producer.id.rawValue
        state.producerEpoch = producer.epoch.rawValue
        state.topics = producer.partitions.byTopic.messages { topic, run in
            (topic.topic, topic.partitions) = run
        }
        return [.answer(call.ticket, .described(state))]
    }

    /// The ids that pass every filter; an empty one lets all through. In the order of the ids.
    package mutating func list(
        _ filter: TransactionFilter, _ call: ShardCall
    ) -> [TransactionEffect] {
        let (states, producers) = (filter.states, filter.producers)
        var listed: [ListTransactionsResponse.TransactionState] = []
        for id in entries.names {
            guard let producer = entries[id]?.producer else { continue }
            let name = producer.status.name
            if !states.isEmpty, !states.contains(name) { continue }
            if !producers.isEmpty, !producers.contains(producer.id.rawValue) { continue }
            if filter.duration >= 0,
                !producer.isOpen(since: call.now.stamp, filter.duration)
            {
                continue
            }
            var state = ListTransactionsResponse.TransactionState()
            state.transactionalId = id
            state.producerId = producer.id.rawValue
            state.transactionState = name
            listed.append(state)
        }
        return [.answer(call.ticket, .listed(listed))]
    }

    package var overview: TransactionOverview {
        TransactionOverview(entries: entries, commits: commits)
    }
}

/// What ListTransactions asks of all shards. Its pattern is too much work for one of their steps.
package struct TransactionFilter: Sendable {
    let states: Set<ExactString>
    package let producers: Set<Int64>
    let duration: Int64

    package init(_ request: ListTransactionsRequest) {
        states = request.stateFilters.exactSet
        producers = Set(request.producerIdFilters)
        duration = request.durationFilter
    }
}

extension TransactionalProducer {
    /// Whether a transaction has been open for more than so many milliseconds.
    fileprivate func isOpen(since now: Timestamp, _ duration: Int64) -> Bool {
        switch phase {
        case .ongoing, .ending: start.rawValue.saturating(plus: duration) < now.rawValue
        case .empty, .ended: false
        }
    }
}

/// A shard's transactions at one moment, for an onlooker. Taking one costs nothing; as long as it is
/// held, the shard copies parts of its tables before it changes them.
package struct TransactionOverview: Sendable {
    fileprivate let entries: SharedMap<ExactString, TransactionShard.Entry>
    /// How many commits the shard has decided since it was loaded, and how many still lack markers.
    package let commits: (decided: Int64, open: Int)

    /// The ids with a transaction that has not ended, in their order.
    package var unfinished: [(id: String, producer: TransactionalProducer)] {
        zip(entries.keys, entries.values).compactMap { id, entry in
            entry.producer.partitionCount > 0 ? (id.text, entry.producer) : nil
        }
    }

    /// How many transactional ids there are in each of Kafka's states.
    package var counts: [ExactString: Int] {
        var counts: [ExactString: Int] = [:]
        for entry in entries.values { counts[entry.producer.status.name, default: 0] += 1 }
        return counts
    }
}
