internal import ApusCodecs
internal import ApusEvents
internal import ApusPrimitives
internal import ApusSQL
internal import LogCore

/// A join of two tables has three stages, whether it is by the left row's own key or by a foreign one:
///
/// 1. The step `l` remembers each left row's probe, and subscribes the row to it.
/// 2. The step `j` keeps the right rows, and sends each version to its subscribers. The left rows only pass through it.
/// 3. The next stage pairs them, with a `TableJoinState` for each left row.
extension QueryJob {
    /// Gives `take` the versions of the rows after so many joins. Those of one row come to one partition, in order.
    func addVersions(joining count: Int, to job: inout StreamJob, _ take: @escaping TakeRow) {
        guard count > 0 else { return addFirstVersions(to: &job, take) }
        let join = count - 1
        let messages = job.rekey("j", key: Self.raw, value: Self.raw) { step, _ in
            let left = step.rekey("l", key: Self.raw, value: Self.raw) { first, _ in
                subscribe(in: join, &first)
            }
            Subscriptions.declare(left: left, right: addRightSide(of: join, to: &step), in: &step)
        }
        let pairs = job.state("pairs", key: Self.raw, value: Self.raw)
        job.on(messages) { identity, message, context in
            try requireWanted()
            var state = try TableJoinState(stored: context.get(identity, from: pairs))
            let change = state.apply(
                try TableJoinMessage(stored: message), isLeftJoin: plan.joins[join].isLeft)
            try context.set(state.stored, for: identity, in: pairs)
            guard let change else { return }
            let row = try plan.row(joining: change.left, change.right, in: join)
            // The state has to hold even if this version cannot be written, because later ones build on it.
            do { try take(row, (true, !change.isDeletion), context) } catch {
                try context.makeDeadLetter(orThrow: error)
                try take(row, (true, false), context)
            }
        }
    }

    private func addFirstVersions(to job: inout StreamJob, _ take: @escaping TakeRow) {
        let versions = job.rekey("t", key: Self.raw, value: Self.raw) { step, _ in
            addSource(0, to: &step) { [plan] row, has, context in
                try Self.forward(
                    PackedValues.pack(row + [.boolean(has.hasValue)]), as: plan.identity(of: row),
                    context)
            }
        }
        job.on(versions) { _, packed, context in
            var row = try PackedValues.unpack(packed)
            let hasValue = row.popLast() == true
            try take(row, (true, hasValue), context)
        }
    }

    private func subscribe(in join: Int, _ step: inout StreamJob) {
        let probes = step.state("probes", key: Self.raw, value: Self.raw)
        addVersions(joining: join, to: &step) { [plan] row, has, context in
            let identity = plan.identity(of: row)
            var probe: Bytes?
            // A row that fails still takes its earlier version out of the result.
            do { probe = has.hasValue ? try plan.probe(of: row, in: join) : nil } catch {
                try context.makeDeadLetter(orThrow: error)
            }
            let version = probe.map {
                TableJoinMessage.row(probe: $0, packed: PackedValues.pack(row))
            }
            try Self.forward((version ?? .deletion).stored, as: identity, context)
            let old = try context.get(identity, from: probes)
            let new = probe == TableJoinState.nullProbe ? nil : probe
            if old == new { return }
            try context.set(new, for: identity, in: probes)
            if let old {
                try Self.forward(TableJoinMessage.unsubscribe(identity).stored, as: old, context)
            }
            if let new {
                try Self.forward(TableJoinMessage.subscribe(identity).stored, as: new, context)
            }
        }
    }
}

/// The right rows of a join of two tables, and the left rows that name each. A probe's subscribers have the numbers from 0
/// on, so that they can be listed without a scan.
private struct Subscriptions: Sendable {
    private typealias Numbers = JobState<Bytes, Int64>

    /// One call sends about so many bytes. A timer goes on with the other subscribers, before the next record.
    private static let bytesPerCall = 1 << 20

    private let rows: JobState<Bytes, Bytes>
    /// By probe: how many subscribers it has, and for a version that is being sent, how many lack it and its time.
    private let counts: Numbers
    private let unsent: Numbers
    private let times: Numbers
    /// By number and probe.
    private let identities: JobState<Bytes, Bytes>
    /// By probe and identity.
    private let numbers: Numbers

    static func declare(left: QueryJob.Step, right: QueryJob.Step, in step: inout StreamJob) {
        func numbers(_ name: String) -> Numbers {
            step.state(name, key: QueryJob.raw, value: RecordCodec<Int64>.integer)
        }
        let own = Subscriptions(
            rows: step.state("rows", key: QueryJob.raw, value: QueryJob.raw),
            counts: numbers("counts"),
            unsent: numbers("unsent"), times: numbers("times"),
            identities: step.state("identities", key: QueryJob.raw, value: QueryJob.raw),
            numbers: numbers("numbers"))
        let timers = step.timers("sending", key: QueryJob.raw) { probe, timers, context in
            let count = try context.get(probe, from: own.unsent) ?? 0
            let time = try context.get(probe, from: own.times) ?? 0
            try context.set(nil, for: probe, in: own.unsent)
            try context.set(nil, for: probe, in: own.times)
            try own.send(probe, toFirst: count, at: time, timers, context)
        }
        step.read(right, isTable: true) { record, context in
            let probe = record.key?.bytes ?? .empty
            let row = record.value?.bytes
            if try row == nil && context.get(probe, from: own.rows) == nil { return }
            try context.set(row?.detached, for: probe, in: own.rows)
            let count = try context.get(probe, from: own.counts) ?? 0
            try own.send(probe, toFirst: count, at: context.timestamp, timers, context)
        }
        step.on(left) { key, message, context in
            switch try TableJoinMessage(stored: message) {
            case .subscribe(let identity): try own.add(identity.detached, to: key, context)
            case .unsubscribe(let identity): try own.remove(identity, from: key, context)
            default: try QueryJob.forward(message, as: key, context)
            }
        }
    }

    private func send(
        _ probe: Bytes, toFirst count: Int64, at time: Int64, _ timers: JobTimers<Bytes>,
        _ context: JobContext
    ) throws {
        guard count > 0 else { return }
        let message = try version(of: probe, context)
        let rest = max(count - Int64(Self.bytesPerCall / (message.count + 100)) - 1, 0)
        for number in rest..<count {
            guard
                let identity = try context.get(
                    Bytes(numbers: number, rest: probe), from: identities)
            else { continue }
            try context.rekey(
                NewRecord(RecordBytes(message), key: RecordBytes(identity), timestamp: time))
        }
        guard rest > 0 else { return }
        try context.set(rest, for: probe, in: unsent)
        try context.set(time, for: probe, in: times)
        try context.setTimer(at: 0, for: probe, in: timers)
    }

    private func version(of probe: Bytes, _ context: JobContext) throws -> Bytes {
        TableJoinMessage.partner(probe: probe, packed: try context.get(probe, from: rows)).stored
    }

    private func add(_ identity: Bytes, to probe: Bytes, _ context: JobContext) throws {
        let number = try context.get(probe, from: counts) ?? 0
        try context.set(number + 1, for: probe, in: counts)
        try give(number, to: identity, of: probe, context)
        try QueryJob.forward(version(of: probe, context), as: identity, context)
    }

    /// The last subscriber takes the number that becomes free.
    private func remove(_ identity: Bytes, from probe: Bytes, _ context: JobContext) throws {
        if let number = try context.get(Self.key(probe, identity), from: numbers) {
            let last = try (context.get(probe, from: counts) ?? 1) - 1
            let lastKey = Bytes(numbers: last, rest: probe)
            if number != last, let moved = try context.get(lastKey, from: identities) {
                try give(number, to: moved, of: probe, context)
            }
            try context.set(nil, for: lastKey, in: identities)
            try context.set(nil, for: Self.key(probe, identity), in: numbers)
            try context.set(last == 0 ? nil : last, for: probe, in: counts)
        }
        try QueryJob.forward(TableJoinMessage.release(probe: probe).stored, as: identity, context)
    }

    private func give(_ number: Int64, to identity: Bytes, of probe: Bytes, _ context: JobContext)
        throws
    {
        try context.set(identity, for: Bytes(numbers: number, rest: probe), in: identities)
        try context.set(number, for: Self.key(probe, identity), in: numbers)
    }

    /// Packed values say where they end, so no two pairs have the same bytes.
    private static func key(_ probe: Bytes, _ identity: Bytes) -> Bytes {
        Bytes(probe.array + identity.array)
    }
}
