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
    @inline(__always)
    nonisolated(nonsending) func submit<Key, Value>(
        _ value: Value, _ key: Key?, _ topic: KafkaTopic<Key, Value>, _ record: ProducerRecord,
        _ observer: Observer
    ) async throws -> Delivery {
        guard isDirect else {
            var record = record
            record.key = try key.flatMap(topic.key.encode)
            record.value = try topic.value.encode(value)
            return try await intercept(record, observer)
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

    @inline(__always)
    nonisolated(nonsending) func submit(_ record: ProducerRecord, _ observer: Observer) async throws
        -> Delivery
    {
        guard isDirect else { return try await intercept(record, observer) }
        let admission = try admit(record, observer)
        if case .accepted(let delivery) = admission { return delivery }
        return try await delivery(after: admission)
    }

    /// Like `submit` for each record, with one lock and one reading of the clock for many of them.
    ///
    /// - Returns: the last record's delivery.
    @discardableResult
    nonisolated(nonsending) func submit(
        _ bulk: RecordBulk, _ observer: Observer, into deliveries: inout DeliveryRuns
    ) async throws -> Delivery? {
        var (record, next, last): (ProducerRecord, Int, Delivery?) = (bulk.template, 0, nil)
        while next < bulk.count {
            let admission: Admission
            if isDirect {
                admission = try admit(bulk, from: &next, observer, into: &deliveries)
            } else {
                bulk.fill(next, &record)
                admission = .accepted(try await intercept(record, observer))
                next += 1
            }
            let delivery = try await delivery(after: admission)
            deliveries.append(delivery)
            last = delivery
        }
        return last
    }

    /// Admits some of the records, and stops after one that has to wait.
    ///
    /// - Returns: the admission of the last of them, which is not in `deliveries`.
    private func admit(
        _ bulk: RecordBulk, from next: inout Int, _ observer: Observer,
        into deliveries: inout DeliveryRuns
    ) throws -> Admission {
        let (now, end) = (try timestamp(nil), min(next + RecordBulk.recordsPerLock, bulk.count))
        return try withState { state in
            var record = bulk.template
            while true {
                bulk.fill(next, &record)
                let time = try record.timestamp.map(Self.checked) ?? now
                let admission = try append(record, at: time, observer, to: &state)
                next += 1
                guard next < end, case .accepted(let delivery) = admission else { return admission }
                deliveries.append(delivery)
            }
        }
    }

    private nonisolated(nonsending) func intercept(_ record: ProducerRecord, _ observer: Observer)
        async throws -> Delivery
    {
        var record = record
        for interceptor in interceptors { try interceptor.willSend(&record) }
        if record.partition == nil, let choosePartition {
            let count = try await partitionCount(of: record.topic)
            record.partition = Int32(clamping: choosePartition(record, count))
        }
        return try await delivery(after: admit(record, observer))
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

    private func admit(_ record: ProducerRecord, _ observer: Observer) throws -> Admission {
        let time = try timestamp(record.timestamp)
        return try withState { try append(record, at: time, observer, to: &$0) }
    }

    /// Admits a record with this key and value, which are read during the call only.
    private func admit(
        _ record: ProducerRecord, key: UnsafeRawBufferPointer?, value: UnsafeRawBufferPointer?,
        _ observer: Observer
    ) throws -> Admission {
        let time = try timestamp(record.timestamp)
        return try withState { state in
            var record = record
            if let key = unsafe key { record.key = unsafe state.scratch.key.borrow(key) }
            if let value = unsafe value { record.value = unsafe state.scratch.value.borrow(value) }
            return try append(record, at: time, observer, to: &state)
        }
    }

    @inline(__always) private func timestamp(_ given: Int64?) throws -> Timestamp {
        try Task.checkCancellation()
        return try given.map(Self.checked) ?? clock.wall()
    }

    @inline(__always) private static func checked(_ given: Int64) throws -> Timestamp {
        if given < 0 { throw KafkaError(.invalidArgument, "the timestamp \(given) is negative") }
        return Timestamp(given)
    }

    @inline(__always) private func append(
        _ record: ProducerRecord, at time: Timestamp, _ observer: Observer, to state: inout State
    ) throws -> Admission {
        if let number = observer.transaction { try state.machine.checkTransaction(number) }
        let submission = ProducerMachine.Submission(
            timestamp: time, callback: observer.callback,
            isWatchedByFlush: observer.isWatchedByFlush)
        switch try state.machine.append(record, submission, now: { clock.monotonic() }) {
        case .accepted(let delivery): return .accepted(delivery)
        case .waiting(let id): return .waiting(state.promise(for: id))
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
