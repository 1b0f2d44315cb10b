internal import ApusPrimitives

/// The open sessions of one key, earliest first. They are stored as one value.
///
/// Bound: sessions are more than the gap apart, and only those within the grace period are open.
private struct OpenSessions {
    struct Session {
        var first: Int64
        var last: Int64
        var value: Bytes?

        var span: Range<Int64> { first..<max(first, last) + 1 }
    }

    /// The time of the key's timer. Its other timers are outdated.
    var due = Int64.max
    var all: [Session] = []

    init(_ stored: Bytes?) throws {
        guard let stored else { return }
        var reader = ByteReader(stored)
        due = try reader.readInt64()
        while reader.remaining > 0 {
            all.append(
                Session(
                    first: try reader.readInt64().asEventTime,
                    last: try reader.readInt64().asEventTime,
                    value: try reader.readNullableBytes(compact: false)))
        }
    }

    var stored: Bytes? {
        if all.isEmpty { return nil }
        var writer = ByteWriter(capacity: all.reduce(8) { $0 + 20 + ($1.value?.count ?? 0) })
        writer.write(due)
        for session in all {
            writer.write(session.first)
            writer.write(session.last)
            writer.write(bytes: session.value, compact: false)
        }
        return writer.finish()
    }
}

/// A session closes when no record that is on time could join it any more.
extension WindowRules {
    func addToSession(
        of key: Key, _ schedule: Schedule, _ context: JobContext, first: () throws -> Value,
        next: (Value) throws -> Value
    ) throws {
        let rawKey = try codecs.required(key: key)
        guard try admit(to: schedule, in: context.partition(of: stage), context) else { return }
        let time = context.timestamp
        var updates: [WindowUpdate<Key, Value>] = []
        try changeSession(of: rawKey, schedule, context) { span, met in
            // In the order of time: the event lies in or after the first session, or before a later one.
            var values = try met.map { try codecs.value(stored: $0.value) }
            if let earlier = met.first, earlier.span.lowerBound <= time {
                values[0] = try next(values[0])
            } else {
                values.insert(try first(), at: 0)
            }
            let sum = try values.dropFirst().reduce(values[0], combine)
            if updated != nil {
                updates = (met.map(\.span).filter { $0 != span } + [span]).map {
                    WindowUpdate(
                        key: key, value: $0 == span ? sum : nil, start: $0.lowerBound,
                        end: $0.upperBound)
                }
            }
            return try codecs.stored(sum)
        }
        for update in updates { try updated?(update, context) }
    }

    /// Makes one session of the event and the sessions that it meets.
    func changeSession(
        of rawKey: Bytes, _ schedule: Schedule, _ context: JobContext, _ change: WindowChange
    ) throws {
        let (time, gap) = (context.timestamp, shape.size)
        let allowed = context.job.hasKafkasGrace ? grace + gap : grace
        if time < schedule.now - allowed { return try context.setAside(in: late, by: schedule) }
        let stateKey = keys(.sessions, nil, rawKey)
        var sessions = try OpenSessions(try context.state().get(stateKey))
        let start = sessions.all.firstIndex { $0.last + gap >= time } ?? sessions.all.count
        let met = sessions.all[start...].prefix { $0.first - gap <= time }
        var merged = OpenSessions.Session(
            first: min(met.first?.first ?? time, time), last: max(met.last?.last ?? time, time))
        merged.value = try change(merged.span, met.map { ($0.span, $0.value) })
        sessions.all.replaceSubrange(met.indices, with: [merged])
        try store(sessions, at: stateKey, context)
    }

    func closeSessions(_ stateKey: Bytes, due: Int64, _ context: JobContext) throws {
        var sessions = try OpenSessions(try context.state().get(stateKey))
        guard sessions.due == due, let first = sessions.all.first else { return }
        // If the session has grown since the timer was set, this only sets a later one.
        let isOver = closingTime(of: first) <= due
        if isOver { sessions.all.removeFirst() }
        sessions.due = .max
        try store(sessions, at: stateKey, context)
        guard isOver else { return }
        try close(
            try keys.key(of: stateKey), first.value, start: first.first, end: first.last + 1,
            context)
    }

    private func closingTime(of session: OpenSessions.Session) -> Int64 {
        session.last + shape.size + grace + 1
    }

    private func store(_ sessions: OpenSessions, at stateKey: Bytes, _ context: JobContext) throws {
        var sessions = sessions
        if let due = sessions.all.first.map(closingTime), due < sessions.due {
            sessions.due = due
            context.effects.schedule(stateKey, at: due, in: try context.schedule(of: name))
        }
        try context.state().set(stateKey, to: sessions.stored)
    }
}
