internal import ApusPrimitives

// The path of each record, from the caller into a batch. Without interceptors and a custom
// partitioner it takes one lock, and allocates and suspends only to begin a batch or to wait.

extension Producer {
    /// Who learns of a record's result, and the transaction that it belongs to.
    struct Observer: Sendable {
        var callback: DeliveryCallback?
        var isWatchedByFlush: Bool
        var transaction: Int?

        /// For a caller that waits for the result itself.
        static var awaited: Observer {
            var observer = Observer(nil)
            observer.isWatchedByFlush = false
            return observer
        }

        init(_ callback: DeliveryCallback?, transaction: Int? = nil) {
            self.callback = callback
            self.transaction = transaction
            isWatchedByFlush = callback == nil
        }
    }

    private enum Admission: Sendable {
        case accepted(Delivery)
        case waiting(Wait)
    }

    /// - Parameter record: everything but the key and the value.
    nonisolated(nonsending) func submit<Key, Value>(
        _ value: Value, _ key: Key?, _ topic: KafkaTopic<Key, Value>, _ record: ProducerRecord,
        _ observer: Observer
    ) async throws -> Delivery {
        guard interceptors.isEmpty, choosePartition == nil else {
            var record = record
            record.key = try key.flatMap(topic.key.encode)
            record.value = try topic.value.encode(value)
            return try await submit(record, observer)
        }
        var admission: Admission?
        try unsafe topic.value.lend(value) { value in
            guard let key else {
                admission = try unsafe admit(record, key: nil, value: value, observer)
                return
            }
            try unsafe topic.key.lend(key) { key in
                admission = try unsafe admit(record, key: key, value: value, observer)
            }
        }
        if case .accepted(let delivery) = admission { return delivery }
        return try await delivery(after: admission)
    }

    nonisolated(nonsending) func submit(_ record: ProducerRecord, _ observer: Observer) async throws
        -> Delivery
    {
        var record = record
        for interceptor in interceptors { try interceptor.willSend(&record) }
        if record.partition == nil, let choosePartition {
            let count = try await partitionCount(of: record.topic)
            record.partition = Int32(clamping: choosePartition(record, count))
        }
        return try await delivery(after: unsafe admit(record, key: nil, value: nil, observer))
    }

    nonisolated(nonsending) func partitionCount(of topic: String) async throws -> Int {
        while true {
            let (count, wait): (Int, Wait?) = try withState { state in
                let count = try state.machine.partitionCount(of: topic)
                if count > 0 { return (count, nil) }
                let id = try state.machine.waitForTopic(topic, now: cluster.clock.monotonic())
                return (0, state.promise(for: id))
            }
            guard let wait else { return count }
            _ = try await value(of: wait)
        }
    }

    /// - Parameters:
    ///   - key: replaces the record's own unless it is nil. It is read during the call only.
    ///   - value: likewise.
    private func admit(
        _ record: ProducerRecord, key: UnsafeRawBufferPointer?, value: UnsafeRawBufferPointer?,
        _ observer: Observer
    ) throws -> Admission {
        try Task.checkCancellation()
        if let time = record.timestamp, time < 0 {
            throw KafkaError(.invalidArgument, "the timestamp \(time) is negative")
        }
        let clock = cluster.clock
        var submission = ProducerMachine.Submission(
            record: record, timestamp: record.timestamp.map { Timestamp($0) } ?? clock.wall(),
            callback: observer.callback, isWatchedByFlush: observer.isWatchedByFlush)
        return try withState { state in
            if let number = observer.transaction { try state.machine.checkTransaction(number) }
            if let key = unsafe key {
                submission.record.key = unsafe state.scratch.key.borrow(key)
            }
            if let value = unsafe value {
                submission.record.value = unsafe state.scratch.value.borrow(value)
            }
            switch try state.machine.append(submission, now: { clock.monotonic() }) {
            case .accepted(let delivery): return .accepted(delivery)
            case .waiting(let id): return .waiting(state.promise(for: id))
            }
        }
    }

    private nonisolated(nonsending) func delivery(after admission: Admission?) async throws
        -> Delivery
    {
        if case .accepted(let delivery) = admission { return delivery }
        if case .waiting(let wait) = admission, let delivery = try await value(of: wait) {
            return delivery
        }
        preconditionFailure("a record was neither taken nor refused")
    }
}

/// Memory in which a key and a value that a codec lends become `Bytes` without an allocation.
struct ScratchSpace: Sendable {
    struct Buffer: Sendable {
        private let storage: ByteStorage

        init(capacity: Int) { storage = ByteStorage(capacity: capacity) }

        /// A copy of `source` that the next call overwrites.
        func borrow(_ source: UnsafeRawBufferPointer) -> KafkaBytes {
            guard source.count <= storage.capacity else {
                return KafkaBytes(unsafe Bytes(copying: source))
            }
            unsafe storage.unsafeMutable.copyMemory(from: source)
            return KafkaBytes(storage.bytes(0..<source.count))
        }
    }

    let key = Buffer(capacity: 4 << 10)
    let value = Buffer(capacity: 64 << 10)
}
