internal import ApusPrimitives
internal import Synchronization

/// Rebuilds the indexes of an open log from its records. Appends and reads go on meanwhile.
extension Log {
    /// Stops using the indexes whose files are missing or too short, and returns their segments.
    ///
    /// - Precondition: `restructuring` is held.
    func forgetDamagedIndexes() throws(LogError) -> [ExpectedSegment] {
        var damaged: [ExpectedSegment] = []
        for segment in try withContents({ (contents, _) in contents.expectedSegments }) {
            let shortfall = try context.reading { () throws(FileError) in
                try segment.shortfall(context.files)
            }
            guard shortfall.indexes || shortfall.aborted else { continue }
            try withContents { (contents, _) throws(LogError) in
                guard let index = contents.index(ofSegmentAt: segment.offsets.lowerBound) else {
                    return
                }
                if shortfall.indexes { contents.segments[index].forgetIndexes() }
                if shortfall.aborted { contents.segments[index].markAbortedMissing() }
            }
            if shortfall.indexes {
                try context.committing { () throws(FileError) in
                    try context.files.removeIfPresent([.index, .timeindex].map(segment.path))
                }
            }
            damaged.append(segment)
        }
        return damaged
    }

    /// Rebuilds the indexes that the segment lacks, unless the disk is full. Blocks.
    func rebuildIndexes(of expected: ExpectedSegment) throws(LogError) {
        if context.isFull.load(ordering: .relaxed) { return }
        let (base, now) = (expected.offsets.lowerBound, context.world.clock.wall())
        try restructure { () throws(LogError) in
            let closed = try withContents { (contents, configuration) throws(LogError) in
                try contents.closeSegment(at: base, now: now, configuration).map {
                    (index: $0, segment: contents.segments[$0])
                }
            }
            guard let index = closed?.index, var segment = closed?.segment else { return }
            if segment.lacksIndexes {
                try segment.rebuildIndexes(interval: configuration.indexIntervalBytes, context)
                try withContents { [segment] (contents, _) throws(LogError) in
                    contents.segments[index].offsetIndex = segment.offsetIndex
                    contents.segments[index].timeIndex = segment.timeIndex
                    contents.segments[index].lacksIndexes = false
                }
                logRebuilding(of: "the indexes of segment \(base)")
            }
            if segment.lacksAborted { try rebuildAborted(ofSegment: index, now: now) }
        }
    }

    /// - Precondition: `restructuring` is held, and the segment is closed.
    private func rebuildAborted(ofSegment index: Int, now: Timestamp) throws(LogError) {
        var copy = try withContents { (contents, _) throws(LogError) in contents }
        let base = copy.segments[index].baseOffset
        // The replay starts at this offset. A gap after it may hide where a transaction began or ended.
        let start = copy.snapshots.last { $0 <= base } ?? .zero
        if gaps.contains(where: { $0.upperBound > start && $0.lowerBound < base }) { return }
        copy.producers = ProducerTable(
            limit: configuration.maximumProducers, memory: MemoryAllowance(limit: .max))
        copy.highWatermark = nil
        let temporary = copy.segments[index].freshTransactionIndex().path
        try context.writing { () throws(FileError) in
            try context.files.removeIfPresent([temporary])
        }
        try copy.rebuildTransactionIndexes(index..<index + 1, now: now)
        let rebuilt = copy.segments[index].transactionIndex
        try withContents { (contents, _) throws(LogError) in
            contents.segments[index].transactionIndex = rebuilt
            contents.segments[index].lacksAborted = false
        }
        logRebuilding(of: "the aborted transactions of segment \(base)")
    }

    private func logRebuilding(of what: String) {
        context.world.log(.warn, "log \(topicPartition): \(what) were missing, and are rebuilt")
    }
}
