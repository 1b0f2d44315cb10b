internal import ApusPrimitives
internal import LogCore

/// Late records, records from the future, and dead letters.
extension JobContext {
    /// Clocks may differ by this much before a time counts as being in the future.
    static let clockSkewMilliseconds: Int64 = 60_000

    /// Copies a late record to the topic for those. Without that topic the record is dropped.
    func setAside(in late: String?, by schedule: Schedule) throws {
        effects.counts.late += 1
        if schedule.now > max(roundStart + Self.clockSkewMilliseconds, schedule.closedTime) {
            warnings.warn(
                .future,
                "the job \(job.name) treats records as late from offset \(current.offset) of "
                    + "\(source)-\(current.partition) on, because its stream time is \(schedule.now), "
                    + "in the future; to bring it back, set the job's futureTolerance, or lower it")
        } else if schedule.now == schedule.closedTime {
            warnings.warn(
                .future,
                "the job \(job.name) treats records as late from offset \(current.offset) of "
                    + "\(source)-\(current.partition) on, because closesWindowsAtEnd has closed their windows"
            )
        }
        if let late { try copy(to: late, at: timestamp) }
    }

    /// Warns of what the time of a record has done to its partition's clock.
    func warn(of jump: PartitionClock.Jump, by record: LogRecord, of input: Int, at time: Int64) {
        let place = "offset \(record.offset) of \(job.inputs[input].topic)-\(record.partition)"
        switch jump {
        case .intoFuture:
            warnings.warn(
                .futureDeadlines,
                "the job \(job.name) fires timers and expires values early, because \(place) has the "
                    + "time \(time), in the future; the next record from the present brings the time "
                    + "back, and a lower futureTolerance prevents this")
        case .back(let name, let former):
            warnings.warn(
                .rewound,
                "the job \(job.name) brings the stream time of \(name.printable) back from \(former) at "
                    + "\(place); a window that has closed too early may have a second result, with "
                    + "its later records")
        }
    }

    /// Warns that timers and times to live do not follow a record past `horizon`.
    func warnOfIgnored(_ time: Int64, of record: LogRecord, of input: Int) {
        warnings.warn(
            .ignoredTime,
            "the job \(job.name) fires no timer and expires no value for offset \(record.offset) of "
                + "\(job.inputs[input].topic)-\(record.partition), because its time \(time) is too far "
                + "ahead of this machine's clock (\(roundStart)); if times are ahead on purpose, set "
                + "the job's futureTolerance to nil")
    }

    /// Warns that the partition takes a record past `horizon`, because it does not trust the clock.
    func warnOfClock(in owned: OwnedPartition) {
        warnings.warn(
            .clockBehind,
            "this machine's clock shows \(roundStart), and partition \(owned.number) of the job "
                + "\(job.name) has reached \(owned.presentTime) already; until the clock is "
                + "right, the job's futureTolerance does not apply there")
    }

    /// Sets the record aside if it is from the future, and returns whether it was.
    @inline(__always) func setAsideIfFromFuture(in late: @autoclosure () -> String?) throws -> Bool
    {
        try timestamp > horizon && setAsideFromFuture(in: late())
    }

    private func setAsideFromFuture(in late: String?) throws -> Bool {
        if owned?.isAhead(of: horizon) == true { return false }
        let topic = late ?? job.deadLetters ?? job.fallbackDeadLetters
        let reason =
            "\(subject) has the time \(timestamp), which is further ahead of this machine's clock "
            + "(\(roundStart)) than the job's futureTolerance"
        if late != nil {
            // A broker may refuse the timestamp, so a header has it.
            try copy(
                to: topic, at: nil,
                adding: [LogHeader("apus.timestamp", RecordBytes("\(timestamp)"))])
        } else {
            let error = EventLogError(.invalidArgument, reason)
            guard makeDeadLetter(in: topic, because: error) else { throw error }
        }
        warnings.warn(.setAside, "the job \(job.name) sends records to \(topic): \(reason)")
        return true
    }

    private func copy(to topic: String, at time: Int64?, adding headers: [LogHeader] = []) throws {
        guard isFirstCopy(for: topic) else { return }
        try append(
            NewRecord(
                current.value, key: current.key, headers: current.headers + headers, timestamp: time
            ),
            to: topic)
    }

    /// Calls `body` unless the record has gone to the dead letters. It returns no tuple, because the
    /// type of a generic one would be looked up for each record.
    func decode<Key, Value>(
        _ record: LogRecord, with codecs: Codecs<Key, Value>, _ body: (Key, Value) throws -> Void
    ) throws {
        let key: Key
        let value: Value
        do {
            key = try codecs.key(of: record)
            value = try codecs.value(of: record)
        } catch {
            return try makeDeadLetter(orThrow: error)
        }
        try body(key, value)
    }

    /// nil if `decode` has thrown, and the record has gone to the dead letters.
    func orDeadLetter<Success>(_ decode: () throws -> Success) throws -> Success? {
        do { return try decode() } catch {
            try makeDeadLetter(orThrow: error)
            return nil
        }
    }

    /// Throws the error if the job has no topic for dead letters, or if a codec was only not prepared.
    package func makeDeadLetter(orThrow error: any Error) throws {
        guard (error as? EventLogError)?.codecRemedy == nil,
            makeDeadLetter(in: job.deadLetters, because: error)
        else { throw error }
    }

    /// If `body` fails and the job skips failed records, undoes it and makes the record a dead letter.
    @inline(__always) func skippingFailure(_ body: () throws -> Void) throws {
        guard job.skipsFailedRecords else { return try body() }
        let before = effects.savepoint(in: owned)
        do { try body() } catch {
            guard refusal == nil, Self.isOfRecord(error) else { throw error }
            effects.undo(to: before, in: owned)
            copiedTo = []
            guard makeDeadLetter(in: job.deadLetters, because: error) else { throw error }
        }
    }

    /// False for a failure of the job itself, which would make dead letters of good records.
    private static func isOfRecord(_ error: any Error) -> Bool {
        guard let error = error as? EventLogError else {
            return !(error is DecodeError || error is DecodedValues.EncodingFailed)
        }
        return error.codecRemedy == nil
            && [.tooLarge, .encodingFailed, .invalidArgument].contains(error.kind)
    }

    /// Returns false if it cannot. A letter names its record's offset, which an early record lacks.
    private func makeDeadLetter(in topic: String?, because error: any Error) -> Bool {
        guard let topic, !isEarly else { return false }
        guard isFirstCopy(for: topic) else { return true }
        var letter = NewRecord(deadLetter: current, of: source, group: job.name, error: error)
        if !hasRoom(for: letter.approximateSize, in: topic) {
            letter = letter.withoutContents
            warnings.backend.reportLoss(
                "\(subject) is too large for \(topic), so its dead letter has no value; raise that "
                    + "topic's max.message.bytes")
        }
        effects.append(letter, to: topic)
        effects.counts.deadLetters += 1
        return true
    }

    private func isFirstCopy(for topic: String) -> Bool {
        if copiedTo.contains(topic) { return false }
        copiedTo.append(topic)
        return true
    }
}

/// Reports each kind of trouble at most every ten minutes.
final class JobWarnings: Sendable {
    enum Kind: Hashable {
        case futureDeadlines, rewound, setAside, clockBehind, ignoredTime, staleHold
        case future, placement, strayKey, splitKey, ownInput, shape, emptyState, waiting,
            trimming, rebalances
        case progress(String)
        case failedCopy
    }

    private static let intervalMilliseconds: Int64 = 600_000

    let backend: any EventBackend
    private let next = Watched<[Kind: MonotonicTime]>([:])

    init(_ backend: any EventBackend) { self.backend = backend }

    func warn(_ kind: Kind, _ message: @autoclosure () -> String) {
        let now = backend.runtime.now
        let isDue = next.update { next in
            if let time = next[kind], now < time { return false }
            next[kind] = now.adding(milliseconds: Self.intervalMilliseconds)
            return true
        }
        if isDue { backend.reportStall(message()) }
    }
}
