internal import ApusCodecs
internal import ApusEvents
internal import ApusPrimitives
internal import ApusSQL
internal import LogCore

/// The aggregate of a table has three stages:
///
/// 1. The step `t` computes what each row adds to its group, and brings the versions of one row together.
/// 2. The step `g` remembers that share, and sends the groups what to undo and what to add.
/// 3. The job keeps the groups.
extension QueryJob {
    func aggregateTable(_ job: inout StreamJob) {
        let changes = job.rekey("g", key: Self.raw, value: Self.raw) { step, _ in
            let versions = step.rekey("t", key: Self.raw, value: Self.raw) { first, _ in
                addRows(joining: plan.joins.count, to: &first) { [plan] row, has, context in
                    var share: GroupShare?
                    // A row that fails still takes its earlier version out of its group.
                    do { share = has.hasValue ? try plan.share(of: row) : nil } catch {
                        try context.makeDeadLetter(orThrow: error)
                    }
                    try Self.forward(share?.stored, as: plan.identity(of: row), context)
                }
            }
            let shares = step.state("rows", key: Self.raw, value: Self.raw)
            step.read(versions) { record, context in
                let key = record.key?.bytes ?? .empty
                let new = record.value?.bytes
                let changes = try GroupShare.changes(from: context.get(key, from: shares), to: new)
                for (group, change) in changes { try Self.forward(change, as: group, context) }
                if !changes.isEmpty { try context.set(new?.detached, for: key, in: shares) }
            }
        }
        let groups = job.state("groups", key: Self.raw, value: Self.raw)
        job.on(changes) { key, change, context in
            try requireWanted()
            var state = try plan.tableState(context.get(key, from: groups))
            try plan.apply(change, at: context.timestamp, to: &state, key: key) {
                try write($0, context)
            }
            try context.set(state.stored, for: key, in: groups)
        }
    }
}
