internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// Reads partitions of a `ReadOnlyStore` chunk by chunk, taking turns. Blocks on the disk.
struct ReadOnlyPuller: Sendable {
    /// What to read.
    struct Source: Sendable {
        let store: ReadOnlyStore
        let topic: TopicOnDisk
        /// nil for all partitions, including those that are added later.
        let partition: Int?

        var partitions: [PartitionOnDisk] {
            (partition.map { [$0] } ?? Array(0..<topic.partitionCount)).map(topic.partition)
        }
    }

    private struct Place: Sendable {
        var walk: CommittedWalk
        var bound: Offset?
        /// Nothing has been read yet, so the start may still move up with retention.
        var isAtEarliest = false
    }

    let source: Source
    private(set) var stopsAtEnd: Bool
    private let position: ReadPosition
    private let offsets: [Int: Int64]
    /// nil until the positions have been looked up.
    private var places: [Place]?
    /// Why `.latest` could not be looked up.
    private var failure: (any Error)?
    private var turn = 0

    /// - Parameters:
    ///   - offsets: where to start in these partitions, instead of `position`.
    ///   - stopsAtEnd: nothing after the end that the first pull finds is read.
    init(
        _ source: Source, from position: ReadPosition, offsets: [Int: Int64] = [:], stopsAtEnd: Bool
    ) {
        self.source = source
        self.position = position
        self.offsets = offsets
        self.stopsAtEnd = stopsAtEnd
        // The latest is what it is now, not at the first pull.
        guard position == .latest else { return }
        do { places = try translatingErrors(locate) } catch { failure = error }
    }

    /// The next records, all of one partition; none if there are none for now.
    mutating func pull() throws -> [LogRecord] {
        if let failure { throw failure }
        return try translatingErrors {
            var places = try self.places.take() ?? locate()
            defer { self.places = places }
            if stopsAtEnd, places.first?.bound == nil {
                let ends = try source.store.stableEnds(of: places.map(\.walk.partition))
                for index in places.indices { places[index].bound = ends[index] }
            }
            if !stopsAtEnd {
                places += try addedPartitions(after: places.count).map { partition in
                    try place(in: partition, at: start(of: partition, otherwise: .earliest))
                }
            }
            for _ in places.indices {
                turn = (turn + 1) % places.count
                let records = try read(&places[(turn + places.count - 1) % places.count])
                if !records.isEmpty { return records }
            }
            return []
        }
    }

    /// Whether to stop at the end that the first pull finds. Later calls can only lift that limit.
    mutating func setStopsAtEnd(_ stops: Bool) {
        stopsAtEnd = stops
        guard !stops, let indices = places?.indices else { return }
        for index in indices { places?[index].bound = nil }
    }

    private func read(_ place: inout Place) throws -> [LogRecord] {
        while true {
            do {
                let records = try place.walk.read(below: place.bound)
                if !records.isEmpty { place.isAtEarliest = false }
                return records
            } catch LogStoreError.offsetOutOfRange(let wanted, let start, _)
                where wanted < start
                && (place.isAtEarliest || isMarker(wanted, before: start, in: place.walk.partition))
            {
                place.walk = walk(place.walk.partition, from: Offset(start))
            }
        }
    }

    /// Whether `offset` is the last deleted one, and held the marker of the partition's last transaction.
    /// A reader that rests there has lost nothing.
    private func isMarker(_ offset: Int64, before start: Int64, in partition: PartitionOnDisk)
        -> Bool
    {
        offset > 0 && offset == start - 1
            && (try? source.store.decisions.ends(of: [partition])) == [Offset(offset)]
    }

    private func walk(_ partition: PartitionOnDisk, from offset: Offset) -> CommittedWalk {
        let isCursors = partition.id.topic == CursorTable.topicName
        return CommittedWalk(
            partition, from: offset, decisions: isCursors ? nil : source.store.decisions)
    }

    /// The partitions that the topic has beyond the first `count`, if all of the topic is read.
    private func addedPartitions(after count: Int) throws -> [PartitionOnDisk] {
        let topic = source.topic
        guard source.partition == nil,
            try topic.files.attributes(topic.partition(count).directory) != nil,
            let now = try TopicOnDisk.list(in: topic.root, topic.files, named: topic.name).first,
            now.id == topic.id, now.partitionCount > count
        else { return [] }
        // One that is still being created is found by a later call.
        return try (count..<now.partitionCount).map(topic.partition)
            .prefix { try $0.storedTopicID() == topic.id }
    }

    // MARK: Positions

    private func start(
        of partition: PartitionOnDisk, otherwise position: ReadPosition
    ) -> ReadPosition {
        if let offset = offsets[partition.index] { return .offset(offset) }
        // An offset does not apply to a partition that the handle did not have.
        if case .offset = position, partition.index >= source.topic.partitionCount {
            return .earliest
        }
        return position
    }

    private func locate() throws -> [Place] {
        var (partitions, added): ([PartitionOnDisk], [PartitionOnDisk]) = ([], source.partitions)
        var ends: [Offset?] = []
        // Again with new partitions, which may hold a part of a transaction.
        while !added.isEmpty {
            partitions += added
            ends = partitions.map { _ in nil }
            if stopsAtEnd || position == .latest {
                ends = try source.store.stableEnds(of: partitions)
            }
            added = try addedPartitions(after: partitions.count)
        }
        return try zip(partitions, ends).map { partition, end in
            let start = start(of: partition, otherwise: position)
            var place = try place(in: partition, at: start, end: end)
            if stopsAtEnd { place.bound = end }
            return place
        }
    }

    private func place(
        in partition: PartitionOnDisk, at position: ReadPosition, end: Offset? = nil
    ) throws -> Place {
        let offset = try partition.reading {
            let start = try partition.startOffset()
            switch position {
            case .earliest: return start
            case .latest: return try end ?? source.store.stableEnds(of: [partition])[0]
            case .offset(let offset):
                if isMarker(offset, before: start.rawValue, in: partition) { return start }
                guard Offset(offset) >= start, try Offset(offset) <= partition.endOffset() else {
                    throw try partition.outOfRange(Offset(offset))
                }
                return Offset(offset)
            case .time(let time):
                // Measured first, so that no record is missed that arrives during the search.
                let end = try end ?? source.store.stableEnds(of: [partition])[0]
                return min(try partition.offset(at: Timestamp(time), from: start) ?? end, end)
            }
        }
        switch position {
        case .earliest, .time: try partition.requireNothingEvicted(justBelow: offset)
        case .latest, .offset: break
        }
        return Place(walk: walk(partition, from: offset), isAtEarliest: position == .earliest)
    }
}

extension ReadOnlyStore {
    /// Where the partitions end for readers. A transaction of the store is below all of these offsets or
    /// below none.
    ///
    /// The decisions are read last. So each transaction whose marker was seen is among them, and each
    /// one among them is below the result in all of its partitions.
    func stableEnds(of partitions: [PartitionOnDisk]) throws -> [Offset] {
        let ends = try partitions.map { partition in
            try partition.reading { try partition.endBeforeOpenTransaction() }
        }
        return zip(ends, try decisions.ends(of: partitions)).map { max($0, $1) }
    }
}

extension PartitionOnDisk {
    /// Refuses a position that has only found the first record on the disk, when older ones are in the archive.
    fileprivate func requireNothingEvicted(justBelow offset: Offset) throws {
        let ledger: ArchiveLedger?
        do throws(LogError) { ledger = try ArchiveLedger.read(in: root, files) } catch {
            throw LogStoreError(error)
        }
        guard let entry = ledger?.entry(id, of: topicID), entry.start(ofLogAt: offset) < offset,
            try offset <= startOffset()
        else { return }
        throw LogStoreError.io(
            path: directory,
            reason: "the records of \(id) below offset \(offset) are only in the archive, which a "
                + "ReadOnlyStore does not read: start at that offset or later")
    }

    /// Nothing follows the open transaction of a store, so its batches are the last ones.
    fileprivate func endBeforeOpenTransaction() throws -> Offset {
        var end = try endOffset()
        // Throws if the batches end at damage, and not at a write that is under way.
        _ = try batch(reaching: end)
        while end > .zero, let last = try batch(reaching: end.advanced(by: -1))?.header,
            last.producerID == .embeddedStore, !last.attributes.isControl, last.baseOffset < end
        {
            end = last.baseOffset
        }
        return end
    }

    /// The offset of the first record with this timestamp or a later one.
    fileprivate func offset(at time: Timestamp, from start: Offset) throws -> Offset? {
        var first = start
        for segment in try segments() {
            let found = try floor(segment, .timeindex) { (entry: TimeIndexEntry) in
                entry.timestamp < time
            }
            guard let (entry, isLast) = found else { break }
            first = max(first, segment.base.advanced(by: Int64(entry.relativeOffset)))
            if !isLast { break }
        }
        var walk = BatchWalk(self, from: max(start, min(first, try endOffset())))
        while let batch = try walk.nextBatch() {
            guard batch.header.maxTimestamp >= time, !batch.header.attributes.isControl else {
                continue
            }
            let records: [LogRecord]
            do throws(BatchError) {
                records = try LogRecord.records(of: batch, from: start.rawValue, partition: 0)
            } catch {
                if error.isLibraryFailure {
                    throw LogStoreError.io(path: directory, reason: error.description)
                }
                // Reading a batch that cannot be decoded reports the damage.
                return max(start, batch.header.baseOffset)
            }
            if let found = records.first(where: { $0.timestamp >= time.rawValue }) {
                return Offset(found.offset)
            }
        }
        return nil
    }
}
