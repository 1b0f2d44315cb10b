/// What the state, the group and the log say about one partition of an input. `verdict` holds them
/// against each other. Performs no I/O.
///
/// The state decides where the input resumes, unless somebody else has moved the position forward.
struct InputEvidence {
    enum Verdict: Equatable {
        case resume(InputProgress, Warning? = nil)
        case refuse(Refusal)
    }

    enum Warning {
        /// The state is older than the position, so records are handled again.
        case repeats
        /// The position has been moved past records, and not with `reset`.
        case skips
        /// The job begins in the middle of the input with an empty state.
        case emptyState
        /// The topic is new, but its records are no later than those that were handled.
        case mayBeCopy
        /// The topic is new, and its first records were deleted before the job came to it.
        case missesDeleted
        /// A leader epoch or a gap shows that the log has lost records that the state has.
        case lostRecords
    }

    enum Refusal {
        /// Records that the state lacks have been deleted.
        case deleted
        /// The state has records that the log has lost, or its place in the log cannot be told.
        case diverged
        /// A topic with another id has several records that equal the one that the state has handled last.
        case ambiguous
        /// The position was committed with a state, and the state is empty.
        case lostState
        /// The results have the rows of an earlier topic of this name.
        case replaced
    }

    /// What the log has of the record that the state has handled last.
    enum LastRecord: Equatable {
        /// It has not been searched for, or has been deleted.
        case unknown
        case at(Int64)
        /// Its offset has no record, or a topic with another id has no such record.
        case absent
        /// Its offset has another record, or a topic with another id has several such records.
        case contradicted
    }

    var stored: InputProgress?
    var reset: InputReset?
    var isStateEmpty = false
    /// Whether all partitions of the state that were loaded are empty.
    var isWholeStateEmpty = false
    /// Whether the state was written to a topic with another id.
    var isStateRestored = false
    var committed: CommittedPosition?

    var topicID: String
    var start: Int64
    var end: Int64
    /// The job does not want the records before this offset.
    var firstWanted: Int64 = 0
    var isOfStep = false
    /// Whether the results stand for the rows that the topic has now.
    var isMirrored = false
    var mayBeCompacted = false
    var lastRecord = LastRecord.unknown
    /// Where the log has lost records that the job has read, if it is known to.
    var truncation: Int64?
    /// The log's first record. It is needed only if the topic has another id.
    var firstRecord: RecordFingerprint?
    /// Whether a record is known to lie between the state's position and the committed one.
    var hasRecordsBetween = false

    var verdict: Verdict {
        if let truncation, !isOfStep, !isStateRestored { return verdict(truncatedAt: truncation) }
        if isStateEmpty, !isStateRestored { return verdictWithoutState }
        // Only a topic that was restored together with the state has the rows of the one before it.
        if isMirrored, !isSameTopic, stored?.next ?? 0 > 0,
            !isStateRestored || located?.next ?? 0 == 0
        {
            return .refuse(.replaced)
        }
        guard let located else {
            if let offset = resetOffset { return resume(fresh, at: offset) }
            if isOfStep { return resume(fresh, at: end) }
            return .refuse(!isSameTopic && lastRecord == .contradicted ? .ambiguous : .diverged)
        }
        let next = max(located.next, firstWanted)
        if located.next == 0, missesDeleted { return resume(located, at: start, .missesDeleted) }
        guard let offset = committed?.offset, offset > next else {
            if located.next == 0, committed == nil {
                return resume(located, at: start, mayBeCopy ? .mayBeCopy : nil)
            }
            return resume(located, at: next)
        }
        guard isCommittedByJob else {
            return resume(
                located, at: offset, hasRecordsBetween && resetOffset == nil ? .skips : nil)
        }
        // The parcels in between are gone. A step whose state is as old sends them again, and the
        // number of its next parcel shows whether it is.
        if isOfStep, next < start { return resume(located, at: end, .repeats) }
        return resume(located, at: next, isCommittedWithState ? nil : .repeats)
    }

    /// Neither the state nor the position may be past a truncation. A restored state is not moved
    /// back, because its input is rather from another backup.
    private func verdict(truncatedAt offset: Int64) -> Verdict {
        var moved = self
        moved.truncation = nil
        if let committed, committed.offset > offset, resetOffset == nil, !isStateEmpty || !isMarked
        {
            moved.committed = CommittedPosition(offset, by: committed.author)
        }
        guard isSameTopic, let stored, stored.next > offset, resetOffset == nil else {
            return moved.verdict
        }
        var progress = stored
        progress.last = nil
        return resume(progress, at: offset, .lostRecords)
    }

    /// Without topic ids, a position that the job has committed shows that the topic was not deleted.
    var isSameTopic: Bool { stored?.topicID == topicID && (!topicID.isEmpty || isMarked) }

    /// Whether a `truncation` could turn the verdict `diverged` into a warning.
    var mayBeTruncated: Bool { !isOfStep && !isStateRestored && (isSameTopic || stored == nil) }

    /// Whether the position was committed together with this very state.
    var isCommittedWithState: Bool {
        committed?.author == .job(stamp: InputProgress.stamp(of: stored))
    }

    /// A cursor and an earlier release leave no stamp. Their positions count as moved on purpose,
    /// unless the state is known to have been restored.
    var isCommittedByJob: Bool {
        switch committed?.author {
        case .job(let stamp): stamp != nil || isStateRestored
        case .unknown: isStateRestored && resetOffset == nil
        case .other, nil: false
        }
    }

    private var isMarked: Bool {
        if case .job = committed?.author { true } else { false }
    }

    private var fresh: InputProgress { InputProgress(topicID: topicID, next: 0) }

    /// The committed offset, if `reset` has set it.
    private var resetOffset: Int64? {
        guard let reset, !reset.skipsOnlyDeleted, reset.topicID == topicID,
            reset.offset == committed?.offset, !isMarked
        else { return nil }
        return reset.offset
    }

    /// A store's cursor begins at the start of a new topic, and a group has no offset there.
    private var missesDeleted: Bool {
        !isOfStep && stored?.next ?? 0 > 0 && start > firstWanted && reset == nil
            && committed?.offset ?? start == start && !isCommittedWithState && !mayBeCopy
    }

    private var hasLostLastRecord: Bool {
        isSameTopic && lastRecord == .absent && !mayBeCompacted
    }

    private var mayBeCopy: Bool {
        guard !isOfStep, let firstRecord, let last = stored?.last else { return false }
        return firstRecord.timestamp <= last.timestamp
    }

    private var verdictWithoutState: Verdict {
        guard let offset = committed?.offset else { return resume(fresh, at: start) }
        let hadState = isMarked || isOfStep || (isWholeStateEmpty && committed?.hasState == true)
        if offset > 0, hadState { return .refuse(.lostState) }
        return resume(fresh, at: offset, offset > start && resetOffset == nil ? .emptyState : nil)
    }

    /// The state's progress in the offsets that the log has now; nil if the two have diverged.
    private var located: InputProgress? {
        guard var progress = stored, progress.next > 0 else { return fresh }
        if isSameTopic { return isInLog(progress) ? progress : nil }
        progress.topicID = topicID
        if isCommittedWithState, let committed {
            // The restore has translated the offset.
            progress.next = committed.offset
            progress.last?.offset = committed.offset - 1
            if lastRecord != .at(committed.offset - 1) { progress.last = nil }
            return progress
        }
        if case .at(let offset) = lastRecord {
            progress.next = offset + 1
            progress.last?.offset = offset
            return progress
        }
        if isOfStep { return fresh }
        // A topic's deletion deletes its offsets, so one with a stamp has been restored.
        if case .job(let stamp) = committed?.author {
            return stamp == nil && !isStateRestored ? fresh : nil
        }
        return lastRecord == .contradicted || progress.first?.matches(firstRecord) == true
            ? nil : fresh
    }

    private func isInLog(_ progress: InputProgress) -> Bool {
        progress.next <= end && lastRecord != .contradicted && !hasLostLastRecord
    }

    private func resume(_ progress: InputProgress, at offset: Int64, _ warning: Warning? = nil)
        -> Verdict
    {
        var progress = progress
        progress.next = max(offset, firstWanted)
        if let reset, reset.skipsOnlyDeleted, reset.topicID == topicID {
            progress.next = max(progress.next, reset.offset)
        }
        if progress.next < start { return .refuse(.deleted) }
        return progress.next > end ? .refuse(.diverged) : .resume(progress, warning)
    }
}
