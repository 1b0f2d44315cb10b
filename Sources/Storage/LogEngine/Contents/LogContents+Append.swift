internal import ApusPrimitives
internal import ApusRecordFormat

/// What validation has learned about the batches of an append.
private struct AppendSummary {
    let now: Timestamp
    var recordCount: Int64 = 0
    var maxTimestamp = Timestamp.none
    var lastOffset: Offset
    /// Set if the append has exactly one batch, as nearly all do. It saves parsing that batch again.
    var single: RecordBatch?
    /// Set if `single` is a transaction marker.
    var marker: TransactionMarker?
}

extension LogContents {
    /// Appends a leader's batches: gives them offsets and the epoch, and writes them at the end.
    ///
    /// All of them are written or none. See `Log.append` for the contract.
    mutating func append(
        _ bytes: Bytes, leaderEpoch: LeaderEpoch, now: Timestamp, gapEnd: Offset,
        _ configuration: LogConfiguration
    ) throws(LogError) -> AppendResult {
        guard !bytes.isEmpty else {
            throw .invalidBatch(.truncated(needed: RecordBatchHeader.size, available: 0))
        }
        let first = endOffset
        let logAppendTime = configuration.timestampType == .logAppendTime ? now : nil
        // An append time is the cluster's, and the file's modification time is this machine's.
        let own = logAppendTime == nil ? now : context.world.clock.wall()
        var summary = AppendSummary(now: own, lastOffset: first.advanced(by: -1))
        if let duplicate = try check(bytes, &summary, gapEnd: gapEnd, configuration) {
            return AppendResult(
                firstOffset: duplicate.firstOffset, lastOffset: duplicate.lastOffset,
                logAppendTime: configuration.timestampType == .logAppendTime
                    ? duplicate.timestamp : .none,
                logStartOffset: earliestOffset, duplicate: true)
        }
        guard bytes.count <= configuration.largestSegmentSize else {
            throw .appendTooLarge(size: bytes.count, limit: configuration.largestSegmentSize)
        }
        if let logAppendTime { summary.maxTimestamp = logAppendTime }
        demand.isCopy = false
        let isRollDue = try isRollDue(
            forBytes: bytes.count, maxTimestamp: summary.maxTimestamp,
            lastOffset: summary.lastOffset, now: now, configuration)
        if isRollDue {
            try roll(forOffsetsFrom: first, to: summary.lastOffset, now: now, configuration)
        }
        try Self.stamp(bytes, &summary, first, leaderEpoch, logAppendTime: logAppendTime)
        try write(bytes, summary, configuration)
        checkEnd()
        return AppendResult(
            firstOffset: first, lastOffset: summary.lastOffset,
            logAppendTime: logAppendTime ?? .none, logStartOffset: earliestOffset, duplicate: false)
    }

    /// Appends batches that already have their offsets and epochs. No setting may refuse them, because
    /// their leader may have stored them under other settings.
    ///
    /// Returns how many bytes were appended. The rest belongs in another segment, because its offsets
    /// are too far away. Zero means that the log has to be flushed first (see `hasCopiedGaps`).
    mutating func appendAsFollower(
        _ bytes: Bytes, now: Timestamp, _ configuration: LogConfiguration
    ) throws(LogError) -> Int {
        var summary = AppendSummary(now: now, lastOffset: endOffset.advanced(by: -1))
        var first: Offset?
        var hasGaps = hasCopiedGaps
        var position = 0
        var expected = endOffset
        var count = bytes.count
        while position < bytes.count {
            let header = try Self.batch(in: bytes, at: position).header
            guard header.baseOffset >= expected else {
                throw .unexpectedAppendOffset(expected: expected, found: header.baseOffset)
            }
            if let first, Int32(exactly: header.lastOffset.distance(from: first)) == nil {
                count = min(count, position)
            }
            if position < count {
                if header.baseOffset > expected { hasGaps = true }
                first = first ?? header.baseOffset
                summary.add(header)
                summary.lastOffset = header.lastOffset
            }
            expected = header.nextOffset
            position += header.sizeInBytes
        }
        demand.isCopy = true
        let isRollDue = try isRollDue(
            forBytes: count, maxTimestamp: summary.maxTimestamp, lastOffset: summary.lastOffset,
            now: now, configuration)
        if isRollDue {
            if hasGaps, recoveryPoint < endOffset { return 0 }
            try roll(
                forOffsetsFrom: first ?? endOffset, to: summary.lastOffset, now: now,
                configuration)
        }
        hasCopiedGaps = hasGaps
        try write(count == bytes.count ? bytes : bytes.slice(0..<count), summary, configuration)
        checkEnd()
        return count
    }

    private static func batch(in bytes: Bytes, at position: Int) throws(LogError) -> RecordBatch {
        do {
            return try RecordBatch(atFrontOf: bytes.slice(position..<bytes.count))
        } catch {
            throw .invalidBatch(error)
        }
    }

    /// Validates a leader's batches before anything changes. Returns the earlier batch if one of them
    /// is a duplicate.
    private mutating func check(
        _ bytes: Bytes, _ summary: inout AppendSummary, gapEnd: Offset,
        _ configuration: LogConfiguration
    ) throws(LogError) -> ProducerEntry.Batch? {
        // The producers' state after the batches checked so far. It is used only if the append has
        // several batches.
        var staged: [ProducerID: ProducerEntry] = [:]
        var position = 0
        while position < bytes.count {
            let batch = try Self.batch(in: bytes, at: position)
            let header = batch.header
            let size = header.sizeInBytes
            var marker: TransactionMarker?
            if header.attributes.isControl, header.hasProducerID {
                do { marker = try TransactionMarker(in: batch) } catch {
                    throw .invalidBatch(error)
                }
            }
            if size == bytes.count { (summary.single, summary.marker) = (batch, marker) }
            // No setting may keep a transaction from ending.
            guard size <= configuration.maxMessageBytes || marker != nil else {
                throw .recordBatchTooLarge(size: size, limit: configuration.maxMessageBytes)
            }
            let (last, overflow) = summary.lastOffset.rawValue.addingReportingOverflow(
                Int64(header.lastOffsetDelta) + 1)
            guard !overflow, last < .max else { throw .offsetsExhausted(endOffset) }
            if header.hasProducerID {
                let duplicate = try check(
                    header, marker, now: summary.now, gapEnd: gapEnd, staging: size < bytes.count,
                    &staged)
                if let duplicate { return duplicate }
            }
            summary.add(header)
            summary.lastOffset = Offset(last)
            position += size
        }
        return nil
    }

    /// Checks a batch against its producer's state, and returns the earlier batch if it is a duplicate.
    /// If `staging`, it keeps the new state in `staged` for the batches that follow.
    private mutating func check(
        _ header: RecordBatchHeader, _ marker: TransactionMarker?, now: Timestamp, gapEnd: Offset,
        staging: Bool,
        _ staged: inout [ProducerID: ProducerEntry]
    ) throws(LogError) -> ProducerEntry.Batch? {
        let id = header.producerID
        let known = staged[id] ?? producers.entries[id]
        if let known {
            switch marker.map({ known.validate($0, header) }) ?? known.validate(header) {
            case .accept: break
            case .duplicate(let batch): return batch
            // Clients take that error for fatal, and the records that they skip were lost here.
            case .refuse(.outOfOrderSequence)
            where staged[id] == nil && known.mayHaveLost(before: header, gapEnd: gapEnd): break
            case .refuse(let error):
                guard case .outOfOrderSequence = error, header.producerEpoch == known.epoch,
                    try recoverEarlierBatches(backTo: header),
                    case .duplicate(let batch)? = producers.entries[id]?.validate(header)
                else { throw error }
                return batch
            }
        }
        if marker == nil, header.attributes.isTransactional, known?.transactionStart == nil,
            !producers.hasRoomForTransaction
        {
            throw .tooManyTransactions(limit: producers.limit)
        }
        if staging {
            var entry = known ?? ProducerEntry()
            if let marker {
                _ = entry.noteEnd(header, marker, now: now)
            } else {
                _ = entry.note(header, now: now)
            }
            staged[id] = entry
        }
        return nil
    }

    /// Writes offsets from `first` on, and the leader epoch, into batches that `check` has accepted.
    private static func stamp(
        _ bytes: Bytes, _ summary: inout AppendSummary, _ first: Offset, _ epoch: LeaderEpoch,
        logAppendTime: Timestamp?
    ) throws(LogError) {
        if summary.single != nil {
            summary.single?.stamp(baseOffset: first, leaderEpoch: epoch)
            if let logAppendTime { summary.single?.stamp(logAppendTime: logAppendTime) }
            return
        }
        var position = 0
        var next = first
        while position < bytes.count {
            var batch = try batch(in: bytes, at: position)
            batch.stamp(baseOffset: next, leaderEpoch: epoch)
            if let logAppendTime { batch.stamp(logAppendTime: logAppendTime) }
            next = batch.header.nextOffset
            position += batch.header.sizeInBytes
        }
    }

    /// Writes stamped batches at the end of the log, and updates the state in memory.
    private mutating func write(
        _ bytes: Bytes, _ summary: AppendSummary, _ configuration: LogConfiguration
    ) throws(LogError) {
        let active = activeIndex
        let start = segments[active].size
        do throws(FileError) {
            try segments[active].write(bytes, context.files)
        } catch  where error.isOutOfDescriptors {
            throw .io(error)
        } catch {
            // Part of the write may be in the file, and has to be removed. Part of a single batch is
            // never a valid batch, so that case needs no sync.
            let isSynced = summary.single == nil
            undoneWriteCount += 1
            try context.committing { () throws(FileError) in
                try segments[active].restoreSize(files, isSynced: isSynced)
            }
            throw context.refusal(error)
        }
        segments[active].trusted.noteAppend(start..<start + bytes.count, at: summary.now)
        reserveAhead(grownFrom: start, configuration)
        writeBehind(grownFrom: start, configuration)
        positions.noteAppend(
            PositionCache.Place(
                offset: endOffset, segment: segments[active].baseOffset, position: start))
        precondition(summary.lastOffset >= endOffset, "an append does not advance the log")
        endOffset = summary.lastOffset.advanced(by: 1)
        unflushedRecords += summary.recordCount
        tailCopy.noteAppend(bytes)
        if unflushedSince == nil { unflushedSince = context.world.clock.monotonic() }
        if let single = summary.single {
            return try note(single, summary.marker, at: start, now: summary.now, configuration)
        }
        var position = 0
        while position < bytes.count {
            let batch = try Self.batch(in: bytes, at: position)
            try note(batch, nil, at: start + position, now: summary.now, configuration)
            position += batch.header.sizeInBytes
        }
    }

    /// Updates the indexes, epochs and producers for a batch in the active segment.
    ///
    /// - Parameter marker: the batch's transaction marker, if it has been parsed already.
    private mutating func note(
        _ batch: RecordBatch, _ marker: TransactionMarker?, at position: Int, now: Timestamp,
        _ configuration: LogConfiguration
    ) throws(LogError) {
        let header = batch.header
        // The batch is in the log by now, so a full disk must not fail the append. Index entries stay
        // in memory until they can be written.
        do throws(FileError) {
            try segments[activeIndex].note(
                header, at: position, interval: configuration.indexIntervalBytes, context.files)
        } catch {
            try context.postpone("index entries of log \(partition)", after: error)
        }
        epochs.assign(header.partitionLeaderEpoch, from: header.baseOffset)
        guard header.hasProducerID else { return }
        guard header.attributes.isControl else { return producers.note(header, now: now) }
        let aborted = producers.noteEnd(
            header, marker ?? (try? TransactionMarker(in: batch)), highWatermark: highWatermark,
            now: now)
        if let aborted { try note(aborted) }
    }

    /// Adds the transaction that the last batch has aborted to the transaction index.
    private mutating func note(_ aborted: AbortedTransaction) throws(LogError) {
        if segments[activeIndex].transactionIndex == nil { hasUnsyncedNames = true }
        try context.writingIfRoom("aborted transactions of log \(partition)") {
            () throws(FileError) in
            try segments[activeIndex].append(aborted, files)
        }
    }

    /// The active segment has grown from `start` bytes.
    mutating func reserveAhead(grownFrom start: Int, _ configuration: LogConfiguration) {
        let size = segments[activeIndex].size
        if start / SpaceAhead.step == size / SpaceAhead.step { return }
        if let spaceAhead { return spaceAhead.stepped(to: size, limit: configuration.segmentBytes) }
        if let file = try? segments[activeIndex].opened(context.files) {
            spaceAhead = SpaceAhead(file, context)
        }
    }

    /// Called when the active segment is rolled, truncated, idle, closed or deleted.
    mutating func releaseSpaceAhead() { spaceAhead.take()?.release() }
}

extension AppendSummary {
    fileprivate mutating func add(_ header: RecordBatchHeader) {
        recordCount += Int64(max(header.recordCount, 0))
        maxTimestamp = max(maxTimestamp, header.maxTimestamp)
    }
}
