internal import ApusClient
internal import ApusEvents
internal import ApusPrimitives

/// What a group and a log say about the end of one partition. Performs no I/O.
struct TruncationEvidence {
    var committed: GroupOffset?
    /// The position of this instance's last commit, if that has failed. A sink has written that far.
    var attempted: GroupOffset?
    /// How far a sink's target says that it has come.
    var handled: Int64?
    /// The high watermark.
    var end = Int64.max
    /// Where the leader epoch of `furthest` ends in the log; nil if that is not known.
    var epochEnd: Int64?
    /// Whether a later epoch has begun. No log is truncated within one.
    var isEpochOver = false

    var isHandledPastEnd: Bool { handled ?? 0 > end }

    /// An attempt is outdated if another instance has gone further.
    var furthest: GroupOffset? {
        guard let attempted, let committed else { return attempted ?? committed }
        let isLater =
            attempted.offset > committed.offset
            && attempted.leaderEpoch ?? -1 >= committed.leaderEpoch ?? -1
        return isLater ? attempted : committed
    }

    /// The first offset whose record was read and is lost; nil if none is known to be.
    var truncation: Int64? {
        guard let furthest else { return nil }
        // A restore drops the leader epochs of offsets, so it is not taken for a truncation here.
        guard let epochEnd else { return furthest.offset > end ? end : nil }
        return furthest.offset > epochEnd || isHandledPastEnd && isEpochOver ? epochEnd : nil
    }
}

// A position is committed with its leader epoch. Where that epoch ends in the log tells where the log was
// truncated, even if new records have the lost offsets by now (KIP-320).
extension GroupFeed {
    func truncations(in places: [Place], taken: [Place: Int64]) async throws -> [Place: Int64] {
        try await evidence(of: places.sorted(), handled: taken).compactMapValues {
            $0.handled == nil && $0.epochEnd == nil ? nil : $0.truncation
        }
    }

    /// Makes the assignment begin at the truncation in each partition that has lost records below its
    /// committed position.
    ///
    /// - Returns: whether the batch that the loop holds may be delivered. If not, the assignment is over.
    func passTruncations(_ before: State) async throws -> Bool {
        let consumer = records.consumer
        let places = consumer.assignment.map(\.place).sorted()
        let found: [Place: TruncationEvidence]
        do { found = try await evidence(of: places, handled: [:]) } catch let error as EventLogError
            where error.kind == .unavailable
        {
            state.update { $0.mustRewind = true }
            try await session.runtime.sleep(milliseconds: 200)
            return false
        }
        let lost = found.compactMapValues { one in
            one.truncation.flatMap { $0 < one.committed?.offset ?? 0 ? $0 : nil }
        }
        let mustRewind = state.update { state in
            let mustRewind = exchange(&state.mustRewind, with: false) || !lost.isEmpty
            let isCurrent = state.assignment == before.assignment
            if mustRewind { state.assignment += 1 }
            if isCurrent { state.checked = state.assignment }
            return mustRewind
        }
        guard mustRewind else { return true }
        for place in places {
            let committed = found[place]?.committed?.offset
            // A job with state does not go on at an offset that no leader epoch shows.
            let goesOn = gate == nil || found[place]?.epochEnd != nil
            if goesOn, let offset = lost[place], let committed {
                session.warnOfTruncation(of: place, at: offset, readUpTo: committed, by: name)
            }
            // It fails only for a partition that has been lost meanwhile.
            try? consumer.seek(
                KafkaPartition(place),
                to: (lost[place] ?? committed).map { .offset($0) } ?? .earliest)
        }
        return false
    }

    private func evidence(of places: [Place], handled: [Place: Int64]) async throws -> [Place:
        TruncationEvidence]
    {
        if places.isEmpty { return [:] }
        let (kafka, attempted) = (session.kafka, state.value.attempted)
        let partitions = places.map(KafkaPartition.init)
        return try await translating {
            let committed = try await kafka.stableOffsets(of: name, in: partitions)
            var all: [KafkaPartition: TruncationEvidence] = [:]
            for partition in partitions {
                all[partition] = TruncationEvidence(
                    committed: committed[partition], attempted: attempted[partition],
                    handled: handled[partition.place])
            }
            let furthest = all.compactMapValues(\.furthest)
            if furthest.isEmpty { return [:] }
            let ends = try await kafka.ends(of: furthest.keys.sorted(), isStable: false)
            for (partition, end) in ends { all[partition]?.end = end }
            let epochs = furthest.compactMapValues(\.leaderEpoch)
            for (partition, end) in try await kafka.ends(ofEpochs: epochs) {
                all[partition]?.epochEnd = end
            }
            // A leader knows no end of an epoch that has not begun.
            let next = epochs.filter { all[$0.key]?.isHandledPastEnd == true }.mapValues { $0 &+ 1 }
            for partition in try await kafka.ends(ofEpochs: next).keys {
                all[partition]?.isEpochOver = true
            }
            return Dictionary(all.map { ($0.place, $1) }) { $1 }
        }
    }
}

extension Session {
    func warnOfTruncation(of place: Place, at offset: Int64, readUpTo read: Int64, by name: String)
    {
        kafka.report(
            .dataLost,
            "partition \(KafkaPartition(place)) has lost the records from offset \(offset) on, which "
                + "\(name) had read up to offset \(read); it goes on with the new ones")
    }

    /// Warns of a truncation, after which the consumer goes on by itself. Returns the error for another loss.
    func failure(after loss: DataLoss, of request: ReadRequest) -> EventLogError? {
        guard loss.kind == .truncated, request.passesTruncations else { return EventLogError(loss) }
        var reader = "a reader"
        if case .named(let name, _) = request.start { reader = name }
        warnOfTruncation(
            of: loss.partition.place, at: loss.resumeOffset, readUpTo: loss.offset, by: reader)
        return nil
    }
}
