package import ApusPrimitives

/// What one row of a table adds to a group. This layout is stored.
package struct GroupShare {
    let group: Bytes
    let arguments: Bytes

    package var stored: Bytes { TableChange.join(group, arguments) }

    /// What each group has to undo and to add when a row's share is replaced. A group that has the row before and
    /// afterwards gets one change, so that its result never lacks the row.
    ///
    /// - Parameters:
    ///   - old: the row's stored share until now; nil if it was in no group.
    ///   - new: its stored share from now on; nil if it is in no group.
    package static func changes(from old: Bytes?, to new: Bytes?) throws(DecodeError)
        -> [(group: Bytes, change: Bytes)]
    {
        if old == new { return [] }
        let before = try old.map(TableChange.split)
        let after = try new.map(TableChange.split)
        if let before, let after, before.first == after.first {
            return [(after.first, TableChange.join(before.rest, after.rest))]
        }
        return [
            before.map { ($0.first, TableChange.join($0.rest, .empty)) },
            after.map { ($0.first, TableChange.join(.empty, $0.rest)) },
        ].compactMap(\.self)
    }
}

/// The layout of shares and of changes: two runs of bytes, with the length of the first before them.
///
/// A change has the arguments to undo and then those to add. Arguments are never empty, so an empty run means none.
private enum TableChange {
    static func join(_ first: Bytes, _ rest: Bytes) -> Bytes {
        var writer = ByteWriter(capacity: first.count + rest.count + 5)
        writer.writeVarlong(Int64(first.count))
        writer.write(raw: first)
        writer.write(raw: rest)
        return writer.finish()
    }

    static func split(_ joined: Bytes) throws(DecodeError) -> (first: Bytes, rest: Bytes) {
        var reader = ByteReader(joined)
        let first = try reader.readBytes(count: PackedValues.count(from: &reader))
        return (first, try reader.readBytes(count: reader.remaining))
    }
}

/// What is stored for one group of a table's rows.
package struct TableGroupState {
    fileprivate var rows: Int64 = 0
    /// One for each aggregate. Only those of SUM and AVG have terms.
    fileprivate var sums: [ExactSum] = []
    fileprivate var group: GroupState

    /// nil if nothing is left to remember.
    package var stored: Bytes? {
        if rows <= 0, !group.isShown { return nil }
        var writer = ByteWriter(capacity: 96)
        writer.writeVarlong(rows)
        for sum in sums { sum.write(to: &writer) }
        writer.write(raw: group.stored)
        return writer.finish()
    }
}

/// The aggregate of a table, in which a row's new value takes the place of its old one.
extension StreamPlan {
    package var beginsWithTable: Bool { sources[0].source.isTable }
    package var groupsTable: Bool { isGrouped && beginsWithTable }

    /// What tells a row of the first source from its others.
    package func identity(of row: [SQLValue]) -> Bytes { sources[0].identity(of: row) }

    /// nil if the row goes into no group.
    package func share(of row: [SQLValue]) throws -> GroupShare? {
        // The null at the end keeps the arguments from being empty in a query without aggregates.
        try grouped(row).map { key, arguments in
            GroupShare(
                group: key, arguments: calls.isEmpty ? PackedValues.pack([.null]) : arguments)
        }
    }

    /// - Parameter stored: nil for a new group.
    package func tableState(_ stored: Bytes?) throws(DecodeError) -> TableGroupState {
        guard let stored else {
            return TableGroupState(sums: calls.map { _ in ExactSum() }, group: try state(nil))
        }
        var reader = ByteReader(stored)
        let rows = try reader.readVarlong()
        var sums: [ExactSum] = []
        for _ in calls.indices { sums.append(try ExactSum(from: &reader)) }
        return TableGroupState(
            rows: rows, sums: sums, group: try state(reader.readBytes(count: reader.remaining)))
    }

    /// Applies one of `GroupShare.changes`, and writes the group's row or its deletion.
    ///
    /// A result that cannot be written counts as a failure, and the change holds nevertheless. Otherwise the row's next
    /// change would undo what was never added.
    package func apply(
        _ change: Bytes, at time: Int64, to state: inout TableGroupState, key: Bytes,
        write: (StreamResult) throws -> Void
    ) throws(DecodeError) {
        let (undone, added) = try TableChange.split(change)
        if !undone.isEmpty { try tally(undone, sign: -1, in: &state) }
        if !added.isEmpty { try tally(added, sign: 1, in: &state) }
        for (index, call) in calls.enumerated() where call.aggregate.aggregate.isSum {
            var total = SQLValue.double(.nan)
            do throws(Failure) { total = try state.sums[index].value() } catch {
                note(error, at: call.argument.place)
            }
            let hasTerms = state.group.accumulators[index].count > 0
            state.group.accumulators[index].value = hasTerms ? total : .null
        }
        state.group.time = max(state.group.time, time)
        // Without GROUP BY there is always one row, as in a query that ends.
        let isGone = state.rows <= 0 && !key.isEmpty
        let wasShown = state.group.isShown
        do {
            try result(of: &state.group, key: key, window: nil, isGone: isGone).map(write)
        } catch let damage as DecodeError {
            throw damage
        } catch {
            state.group.isShown = wasShown
            note(Failure("the row of a group cannot be written: \(error)"), at: plan.place)
        }
    }

    private func tally(_ arguments: Bytes, sign: Int64, in state: inout TableGroupState)
        throws(DecodeError)
    {
        var reader = ByteReader(arguments)
        state.rows &+= sign
        for (index, call) in calls.enumerated() {
            let value = try PackedValues.read(from: &reader)
            if !call.aggregate.collects {
                if value.isNull { continue }
                state.group.accumulators[index].count &+= sign
                if call.aggregate.aggregate.isSum {
                    state.sums[index].add(value, sign: Int128(sign))
                }
            } else if sign < 0 {
                state.group.accumulators[index].removeEntry(value)
            } else if let failure = add(value, to: &state.group, call: index) {
                note(failure, at: call.argument.place)
            }
        }
    }
}

extension Aggregate {
    fileprivate var isSum: Bool { self == .sum || self == .average }
}
