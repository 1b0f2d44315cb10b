internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
package import ApusWireProtocol

/// What a partition that belongs to another site does for the keeper of a standby, or for a source's point.
///
/// A leader truncates its log only before it starts its epoch, so each such mark comes with a new one. Its followers then
/// find the new end as after any election.
extension Partition {
    struct Standby: Sendable {
        var role: StandbyRole
        var lastReport: (generation: ReplicaGeneration, report: CopyReport)?
        /// The generation in which the log was cut.
        var cutIn: ReplicaGeneration?

        func report(in generation: ReplicaGeneration) -> CopyReport {
            lastReport.flatMap { $0.generation == generation ? $0.report : nil } ?? CopyReport()
        }
    }

    /// The most bytes of a log that one read of headers covers.
    private static let scanBytes = 64 << 20

    var belongsElsewhere: Refusal {
        Refusal(
            .policyViolation,
            "\(id.topic) belongs to another site, and is read-only here; see apus standby status")
    }

    /// Call it before the leader epoch that comes with it.
    func apply(_ role: StandbyRole?) {
        perform { state, wakeups in
            if state.standby?.role == role { return }
            if let role, state.standby != nil {
                state.standby?.role = role
            } else {
                state.standby = role.map { Standby(role: $0) }
            }
            state.log.stableLimit = role?.stableLimit ?? Offset(.max)
            wakeups.add(state.consumers)
        }
    }

    /// Only a log that is still this cluster's own takes markers, and only those that end a transaction. None takes records.
    @inline(never) func requireOwnLog(_ terms: AppendTerms, _ state: inout State) throws(Refusal) {
        guard case .marker(let marker) = terms.transaction, state.standby?.role.isCopy == false
        else { throw belongsElsewhere }
        let start: Offset?
        do { start = try state.log.transactionStart(of: marker.writer.id) } catch {
            throw Refusal(error)
        }
        if start == nil { throw belongsElsewhere }
    }

    func isTruncationDue(_ state: inout State) throws(LogError) -> Bool {
        guard let standby = state.standby, case .copy(let mark, _) = standby.role else {
            return false
        }
        if mark.phase == .cutting { return standby.cutIn != state.machine.generation }
        return try state.log.logEndOffset < mark.start
    }

    /// Carries out the mark, and describes the log; nil unless this broker leads it. Blocks.
    ///
    /// - Parameter sharedProducerIDs: a seal also fences the producers with lower ids.
    package func survey(_ task: StandbyTask, sharedProducerIDs: Int64) -> StandbyTaskResponse.Log? {
        // This opens an unused log without the partition's lock, which loops take.
        _ = try? currentLog.logEndOffset
        let found = withState { state -> (ReplicaGeneration, StandbyMark, Bool)? in
            guard state.machine.isLeading,
                case .copy(let mark, let isStopped)? = state.standby?.role
            else { return nil }
            return (state.machine.generation, mark, isStopped)
        }
        guard let (generation, mark, isStopped) = found else { return nil }
        var result = StandbyTaskResponse.Log()
        (result.topicId, result.partition) = (topicID, id.partition.rawValue)
        (result.leaderEpoch, result.endOffset) = (generation.leaderEpoch.rawValue, -1)
        do throws(Refusal) {
            try truncateIfDue(as: mark, in: generation)
            if task != .survey, mark.phase != .joining {
                result.firstCommit = try firstCommit(from: mark.end)?.rawValue ?? -1
            }
            let seals =
                task == .seal && isStopped && result.firstCommit < 0 && mark.phase != .cutting
            try whileLeading(in: generation) { (state, wakeups) throws(LogError) in
                try recoverIfDue(&state)
                if seals { try seal(below: sharedProducerIDs, &state, &wakeups) }
                try followStart(of: mark, &state, &wakeups)
                try describe(into: &result, &state)
                result.isSettled =
                    result.isSettled && (seals || task == .inspect || mark.phase == .cutting)
            }
        } catch {
            result.problem = error.message
        }
        return result
    }

    private func truncateIfDue(as mark: StandbyMark, in generation: ReplicaGeneration)
        throws(Refusal)
    {
        guard withState({ $0.machine.mustStartEpoch && (try? isTruncationDue(&$0)) == true })
        else { return }
        try whileTruncating(in: generation, evenIfElected: true) { (log) throws(LogError) in
            if mark.phase == .cutting {
                if let path = try log.setAsideTail(from: mark.cut) {
                    context.warn(
                        "the records of \(id) from offset \(mark.cut) on are set aside in \(path); "
                            + "read them with apus log dump")
                }
                try log.truncate(to: mark.cut)
                withState { $0.standby?.cutIn = generation }
            } else if try log.logEndOffset < mark.start {
                try log.truncateFully(startingAt: mark.start)
                log.highWatermark = mark.start
            }
        }
    }

    private func firstCommit(from start: Offset) throws(Refusal) -> Offset? {
        let log = currentLog
        do throws(LogError) {
            var next = max(start, try log.logStartOffset)
            while try next < log.logEndOffset {
                var markers: [Offset] = []
                let before = next
                try log.read(from: next, maxBytes: Self.scanBytes, withTrust: false).forEachHeader {
                    if $0.attributes.isControl, $0.recordCount > 0 { markers.append($0.baseOffset) }
                    next = $0.nextOffset
                    return true
                }
                if next <= before { break }
                for offset in markers where !isAbort(at: offset, in: log) { return offset }
            }
            return nil
        } catch {
            throw Refusal(error)
        }
    }

    /// A marker that cannot be read may be a commit.
    private func isAbort(at offset: Offset, in log: Log) -> Bool {
        var batches = LogBatches(of: log, in: offset..<offset.advanced(by: 1), pieceBytes: 1)
        guard let batch = try? batches.nextBatch() else { return false }
        return (try? TransactionMarker(in: batch))?.result == .abort
    }

    /// A producer without a sequence number has been fenced already.
    private func seal(below sharedIDs: Int64, _ state: inout State, _ wakeups: inout Wakeups)
        throws(LogError)
    {
        let producers = try state.log.producerStates.filter {
            $0.transactionStart != .none || $0.id.rawValue < sharedIDs && $0.lastSequence >= 0
        }
        defer {
            wakeups.add(state.followers)
            startSyncIfDue(&state, &wakeups)
        }
        try fence(producers, &state)
    }

    private func followStart(of mark: StandbyMark, _ state: inout State, _ wakeups: inout Wakeups)
        throws(LogError)
    {
        let start = min(mark.start, try highWatermark(&state))
        guard try start > state.log.logStartOffset else { return }
        try state.log.advanceLogStart(to: start)
        wakeups.add(state.followers)
    }

    private func describe(into result: inout StandbyTaskResponse.Log, _ state: inout State)
        throws(LogError)
    {
        result.startOffset = try state.log.logStartOffset.rawValue
        result.endOffset = try highWatermark(&state).rawValue
        result.isSettled = state.machine.role?.isMatchedByAll == true
        guard let report = state.standby?.report(in: state.machine.generation) else { return }
        (result.sourceEpoch, result.sourceEnd) = (
            report.sourceEpoch.rawValue, report.sourceEnd.rawValue
        )
        result.wantedStart = report.wantedStart?.rawValue ?? -1
        result.wantedCut = report.wantedCut?.rawValue ?? -1
        result.problem = report.problem
    }

    /// The offsets that a consumer would be given, for a point. The log is settled if it is frozen and all is committed.
    package func ends() throws(Refusal) -> StandbyTaskResponse.Log {
        let generation = generation
        func offset(_ time: Int64, _ isolation: Isolation) throws(Refusal) -> Int64 {
            try listOffset(at: time, isolation, in: generation.leaderEpoch, for: BrokerID.none)?
                .offset.rawValue ?? 0
        }
        var result = StandbyTaskResponse.Log()
        (result.topicId, result.partition) = (topicID, id.partition.rawValue)
        result.leaderEpoch = generation.leaderEpoch.rawValue
        result.isSettled = try whileLeading(in: generation) { state, _ in
            state.standby?.role == .frozen && state.machine.role?.hasUncommitted == false
        }
        result.startOffset = try offset(-2, .uncommitted)
        result.stableOffset = try offset(-1, .committed)
        result.endOffset = try offset(-1, .uncommitted)
        return result
    }
}

extension StandbyRole {
    /// Whether the log takes only what the source has.
    var isCopy: Bool {
        if case .copy(let mark, _) = self { mark.phase != .joining } else { false }
    }

    var stableLimit: Offset {
        if case .copy(let mark, _) = self, isCopy { mark.stable } else { Offset(.max) }
    }
}
