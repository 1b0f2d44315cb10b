internal import LogCore

extension InputEvidence {
    /// Reads the records that the verdict depends on. That is usually one.
    mutating func readLog(at place: Place, _ backend: any EventBackend) async throws {
        guard let stored else { return }
        var next = stored.next
        if isSameTopic {
            if let last = stored.last, start <= last.offset, last.offset < end {
                try await check(last, at: place, backend)
            }
        } else if isCommittedWithState {
            // A later restore is checked by that record too, if it is still there.
            if var last = stored.last, let offset = committed?.offset, start < offset, offset <= end
            {
                last.offset = offset - 1
                try await check(last, at: place, backend)
            }
        } else if start < end {
            firstRecord = try await backend.firstRecord(in: start..<end, of: place)
            if let last = stored.last { try await search(for: last, at: place, backend) }
            guard case .at(let offset) = lastRecord else { return }
            next = offset + 1
        }
        next = max(next, start, firstWanted)
        if !isCommittedByJob, let offset = committed?.offset, next < offset, offset <= end {
            hasRecordsBetween = try await backend.firstRecord(in: next..<offset, of: place) != nil
        }
    }

    private mutating func check(
        _ last: RecordFingerprint, at place: Place, _ backend: any EventBackend
    ) async throws {
        var found = LastRecord.absent
        let isRead = try await backend.scan(last.offset..<last.offset + 1, of: place) { record in
            found = last.matches(RecordFingerprint(record)) ? .at(record.offset) : .contradicted
            return false
        }
        guard isRead else { return }
        lastRecord = found
        if found == .absent { mayBeCompacted = try await backend.isCompacted(place.topic) ?? true }
    }

    /// A restore closes the gaps between offsets, so the record cannot have a higher one than before.
    private mutating func search(
        for last: RecordFingerprint, at place: Place, _ backend: any EventBackend
    ) async throws {
        let byTime = try await backend.offsets(of: place.topic, at: .time(last.timestamp))
        let lower = last.timestamp < 0 ? start : byTime.dropFirst(place.partition).first ?? start
        var found = LastRecord.absent
        let isRead = try await backend.scan(
            lower..<max(lower, min(last.offset + 1, end)), of: place
        ) { record in
            guard record.timestamp == last.timestamp, last.matches(RecordFingerprint(record)) else {
                return true
            }
            found = found == .absent ? .at(record.offset) : .contradicted
            return found != .contradicted
        }
        if isRead { lastRecord = found }
    }
}

extension EventBackend {
    /// Reads the committed records at these offsets, until `visit` returns false.
    ///
    /// - Returns: false if they have been deleted or are damaged. That must not stop a job that is past them.
    @discardableResult
    nonisolated(nonsending) func scan(
        _ offsets: Range<Int64>, of place: Place, _ visit: (LogRecord) -> Bool
    ) async throws -> Bool {
        if offsets.isEmpty { return true }
        let request = ReadRequest(
            topic: place.topic, start: .range(partition: place.partition, offsets), stop: .end)
        do {
            try await read(request) { feed in
                while let records = try await feed.next(limit: min(offsets.count, 1000)) {
                    guard records.allSatisfy({ offsets.contains($0.offset) && visit($0) }) else {
                        return
                    }
                }
            }
        } catch let error as EventLogError where [.offsetOutOfRange, .failed].contains(error.kind) {
            return false
        }
        return true
    }

    fileprivate func firstRecord(in offsets: Range<Int64>, of place: Place) async throws
        -> RecordFingerprint?
    {
        var first: RecordFingerprint?
        try await scan(offsets, of: place) { record in
            first = RecordFingerprint(record)
            return false
        }
        return first
    }
}
