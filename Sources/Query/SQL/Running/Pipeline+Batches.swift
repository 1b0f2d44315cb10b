/// Takes the rows of a filled `ColumnBatch`, in the order of its records.
extension Pipeline {
    /// Call it before the batch's rows.
    mutating func begin(_ batch: ColumnBatch, of source: Int) {
        readers[source].note(batch)
        for member in plan.innerMembers where batch.foundPlaces.contains(member.place) {
            member.wasFound = true
        }
    }

    /// Takes selected rows from `next` on, and moves it past them. It stops once the results weigh `weight`.
    ///
    /// - Returns: the records that have to go to `add(_:of:)` before the next call.
    mutating func add(_ batch: ColumnBatch, from next: inout Int, of source: Int, upTo weight: Int)
        throws
        -> [SQLRecord]
    {
        let selected = batch.selected
        let inputs = batch.program.inputs.map {
            (slot: $0.slot, cells: batch.column($0.column), isForFilter: $0.isForFilter)
        }
        let sortKeys = batch.program.sortKeys.first.map(batch.column)
        let built = batch.built
        var records: [SQLRecord] = []
        while next < selected.count, !results.isComplete {
            let index = Int(selected[next].row)
            let need = selected[next].need
            if selected[next].hasSortKey,
                let key = sortKeys.flatMap({ built.value(of: $0[index]) }),
                results.isBeyondLimit(key)
            {
                next += 1
                continue
            }
            if need == .reading {
                // The first rows of a sorted query give it the limit by which it spares the others.
                if sortKeys != nil, records.count >= 128 { break }
                records.append(batch.block.record(at: batch.firstIndex + index))
                next += 1
                continue
            }
            guard records.isEmpty else { break }
            if need == .grouping {
                try groups?.add(batch, from: &next)
                continue
            }
            try step()
            next += 1
            for (slot, cells, isForFilter) in inputs where !isForFilter || need == .filtering {
                row[slot] = built.value(of: cells[index]) ?? .null
            }
            results.hasValue = true
            try takeRow(
                of: source, from: batch.places[index].origin, isAccepted: need == .accepting)
            if results.readyWeight >= weight { break }
        }
        return records
    }
}
