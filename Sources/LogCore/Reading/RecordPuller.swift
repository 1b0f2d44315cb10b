internal import ApusPrimitives

/// Reads records of one partition or several, chunk by chunk: the part that all ways of reading
/// share. Blocks on the disk.
///
/// Within a partition records come in the order of their offsets; partitions take turns.
struct RecordPuller: Sendable {
    /// Where each partition's reading begins.
    enum Start: Sendable {
        case position(ReadPosition)
        /// At the offsets that the first pull gets from this function, one for each partition.
        case lookup(
            @Sendable ([PartitionCore], _ isWholeTopic: Bool) throws(LogStoreError) -> [Int64])
    }

    private struct Place: Sendable {
        let partition: PartitionCore
        /// nil until the first pull.
        var next: Int64?
        /// Where to stop; nil for never.
        var bound: Int64?
    }

    private var places: [Place]
    /// nil after the first pull: a cursor holds its store, and who waits for records must not.
    private var start: Start?
    private var stopsAtEnd: Bool
    /// Why nothing can be read.
    private let failure: LogStoreError?
    private var turn = 0
    /// Set if a whole topic is read, which may get more partitions.
    private var topic: TopicCore?

    /// - Parameters:
    ///   - stopsAtEnd: nothing after the end that the first pull finds is read.
    ///   - failure: what every pull throws.
    init(
        _ partitions: [PartitionCore], from start: Start, stopsAtEnd: Bool,
        failure: LogStoreError? = nil
    ) {
        self.start = start
        self.failure = failure
        self.stopsAtEnd = stopsAtEnd
        places = partitions.map { Place(partition: $0) }
        // The latest is what it is now, not at the first pull. Where that fails, the pull says why.
        if case .position(.latest) = start, let ends = try? PartitionCore.stableEnds(partitions) {
            for index in places.indices { places[index].next = ends[index] }
        }
    }

    /// Reads all partitions of `topic`, also those that are added later.
    init(_ topic: TopicCore, from start: Start, stopsAtEnd: Bool) {
        self.init(topic.present, from: start, stopsAtEnd: stopsAtEnd, failure: topic.firstMissing)
        self.topic = topic
    }

    /// Takes in the partitions that the topic has gained. Returns whether there were any.
    @discardableResult private mutating func includeAddedPartitions() -> Bool {
        guard let topic, topic.partitionCount > places.count else { return false }
        // All of their records are newer than a position that was taken without them.
        let first: Int64? =
            switch start {
            case nil, .position(.latest), .position(.offset): 0
            default: nil
            }
        places += topic.present.dropFirst(places.count).map { Place(partition: $0, next: first) }
        return true
    }

    /// The next records; none when all have been read for now.
    ///
    /// - Throws: `offsetOutOfRange` where retention was faster than the reader; `closed` or
    ///   `unknownTopic`, and what reading the disk may throw.
    mutating func pull() throws(LogStoreError) -> [LogRecord] {
        if let failure { throw failure }
        try resolveStart()
        for _ in places.indices {
            let place = places[turn]
            let index = turn
            turn = (turn + 1) % places.count
            let next = place.next ?? 0
            if let bound = place.bound, next >= bound { continue }
            if let ending = place.partition.ending { throw ending }
            var chunk = try place.partition.read(from: next, maxBytes: StoreLog.chunkBytes)
            places[index].next = chunk.next
            if let bound = place.bound, chunk.next > bound {
                chunk.records.removeAll { $0.offset >= bound }
                places[index].next = bound
            }
            if !chunk.records.isEmpty { return chunk.records }
        }
        return []
    }

    /// Whether to stop at the end that the first pull finds. Later calls can only lift that limit.
    mutating func setStopsAtEnd(_ stops: Bool) {
        stopsAtEnd = stops
        for index in places.indices where !stops { places[index].bound = nil }
    }

    /// Lends the records up to the present end.
    consuming func lend(_ visit: LentRecord.Visitor) throws {
        if let failure { throw failure }
        try resolveStart()
        var buffer = ByteStorage(capacity: StoreLog.chunkBytes)
        while !places.isEmpty {
            places = try places.compactMap { place in
                guard let next = place.next, let end = place.bound, next < end else { return nil }
                let after = try place.partition.lendChunk(of: next..<end, &buffer, visit)
                return Place(partition: place.partition, next: after, bound: end)
            }
        }
    }

    private mutating func resolveStart() throws(LogStoreError) {
        if !stopsAtEnd { includeAddedPartitions() }
        guard let start else { return }
        if stopsAtEnd {
            var ends: [Int64]
            // Again with new partitions, which may hold a part of a transaction.
            repeat {
                ends = try PartitionCore.stableEnds(partitions)
            } while includeAddedPartitions()
            for index in places.indices { places[index].bound = ends[index] }
        }
        switch start {
        case .position(let position):
            for index in places.indices where places[index].next == nil {
                places[index].next = try places[index].partition.offset(of: position)
            }
        case .lookup(let lookUp):
            let offsets = try lookUp(partitions, topic != nil)
            for index in places.indices { places[index].next = offsets[index] }
        }
        self.start = nil
    }

    var partitions: [PartitionCore] { places.map(\.partition) }
    var partitionCount: Int { places.count }
    var isEndless: Bool { !stopsAtEnd }
    /// Nobody is left who could append: what a pull finds now is all there will be.
    var isSealed: Bool { places.allSatisfy(\.partition.isSealed) }
}
