package import ApusPrimitives

/// What is stored for one group, or for one group in one window.
package struct GroupState {
    /// The latest time of its rows.
    var time: Int64 = 0
    /// Whether the result has a row for it.
    var isShown = false
    var accumulators: [Accumulator] = []

    package var stored: Bytes {
        var writer = ByteWriter(capacity: 64)
        writer.writeVarlong(time)
        writer.write(isShown)
        for accumulator in accumulators { accumulator.write(to: &writer) }
        return writer.finish()
    }
}

extension StreamPlan {
    /// Whether each distinct value has a key of its own in the state. Sessions merge, so they keep theirs together.
    package var storesDistinctValues: Bool { calls.contains { isCountedOutside($0.aggregate) } }

    private func isCountedOutside(_ call: AggregateCall) -> Bool {
        call.aggregate == .countDistinct && (window == nil || window?.advance != nil)
    }

    private func storedForm(of call: AggregateCall) -> AggregateCall {
        var call = call
        if isCountedOutside(call) { call.aggregate = .count }
        call.mostBytes = bytesPerCollection
        return call
    }

    /// A row's group and the arguments of its aggregates; nil if it goes into no group.
    package func grouped(_ row: [SQLValue]) throws -> (key: Bytes, arguments: Bytes)? {
        guard try holds(plan.filter, row), let keys = plan.grouping?.keys else { return nil }
        var values: [SQLValue] = []
        values.reserveCapacity(keys.count + calls.count)
        try evaluate(keys, row, into: &values)
        // A table has no row without a key, but a push query can show one.
        if sink != nil || !plan.rules.isStrict, let null = values.firstIndex(where: \.isNull) {
            try reject(
                Failure("a row is left out, because this term of GROUP BY is null"),
                at: keys[null].place)
            return nil
        }
        try evaluate(calls.lazy.map(\.argument), row, into: &values)
        return (
            PackedValues.pack(values[..<keys.count], asKey: true),
            PackedValues.pack(values[keys.count...])
        )
    }

    /// - Parameter stored: nil for a new group.
    package func state(_ stored: Bytes?) throws(DecodeError) -> GroupState {
        guard let stored else { return GroupState(accumulators: calls.map { _ in Accumulator() }) }
        var reader = ByteReader(stored)
        var state = GroupState(time: try reader.readVarlong(), isShown: try reader.readBool())
        state.accumulators.reserveCapacity(calls.count)
        for _ in calls.indices { state.accumulators.append(try Accumulator(from: &reader)) }
        try reader.expectEnd()
        return state
    }

    /// - Parameter isFirst: notes a distinct value, and returns whether it is new to the group.
    package func add(
        _ arguments: Bytes, at time: Int64, to state: inout GroupState,
        isFirst: (Bytes) throws -> Bool
    ) throws {
        var reader = ByteReader(arguments)
        state.time = max(state.time, time)
        for index in calls.indices {
            let (value, call) = (try PackedValues.read(from: &reader), calls[index].aggregate)
            if isCountedOutside(call),
                try value.isNull
                    || !isFirst(PackedValues.pack([.integer(Int64(index)), value], asKey: true))
            {
                continue
            }
            if let failure = add(value, to: &state, call: index) {
                try reject(failure, at: calls[index].argument.place)
            }
        }
    }

    /// Returns why the value was not added, if it was not.
    func add(_ value: SQLValue, to state: inout GroupState, call index: Int) -> Failure? {
        do throws(Failure) {
            _ = try state.accumulators[index].add(
                value, to: storedForm(of: calls[index].aggregate), from: RecordOrigin())
            return nil
        } catch { return error }
    }

    package func merge(_ later: GroupState, into state: inout GroupState) {
        state.time = max(state.time, later.time)
        for (index, call) in calls.enumerated() {
            do throws(Failure) {
                try state.accumulators[index].merge(
                    later.accumulators[index], as: storedForm(of: call.aggregate))
            } catch {
                note(error, at: call.argument.place)
            }
        }
    }

    /// The group's row, or its deletion if it had one and should have none; nil if there is neither.
    ///
    /// - Parameter isGone: for a session that has become part of another, and for a group without rows.
    package func result(
        of state: inout GroupState, key: Bytes, window: ClosedRange<Int64>?, isGone: Bool = false
    ) throws
        -> StreamResult?
    {
        var row = try PackedValues.unpack(key)
        guard row.count == plan.grouping?.keys.count else { throw PackedValues.damage }
        row.append(window.map { .integer($0.lowerBound) } ?? .null)
        row.append(window.map { .integer($0.upperBound) } ?? .null)
        for index in calls.indices {
            row.append(state.accumulators[index].result(of: storedForm(of: calls[index].aggregate)))
        }
        var shown: StreamResult?
        // If the group's row fails, that is counted and the row is deleted. The record still counts for later rows.
        do throws(Failure) {
            if !isGone, try holds(plan.grouping?.having, row) { shown = try result(of: row) }
        } catch { if !plan.rules.isStrict { throw error } }
        guard exchange(&state.isShown, with: shown != nil) || shown != nil else { return nil }
        var result = if let shown { shown } else { try result(of: row, isDeletion: true) }
        (result.window, result.time) = (window, state.time)
        return result
    }
}
