/// The stages between the filter and the results that need the end of the input: grouping sets, and calls with OVER.
extension Pipeline {
    /// Starts these stages without any rows.
    mutating func beginHeldRows() throws(SQLError) {
        if let (grouping, sets) = plan.groupingSets {
            groupingSets = try GroupingSets(grouping, sets: sets, evaluation)
        }
        windowRows = WindowRows(evaluation, isStopped: isStopped)
    }

    /// Returns whether one of these stages has taken the row, which satisfies the filter.
    mutating func holdBack(from origin: RecordOrigin) throws(SQLError) -> Bool {
        if groupingSets != nil {
            try groupingSets?.add(row, from: origin)
            return true
        }
        guard let windowRows, groups == nil else { return false }
        try windowRows.add(row, from: origin)
        return true
    }

    /// Ends these stages. Returns the numbers of the rows to `emit`; nil if the query has none of them.
    mutating func endHeldRows() throws -> Range<Int>? {
        let setGroups = groupingSets?.endInput()
        guard let windowRows else { return setGroups.map { 0..<$0 } }
        if results.isComplete { return 0..<0 }
        for group in 0..<(setGroups ?? groups?.count ?? 0) {
            try step()
            plan.resultWork.beginRow()
            guard let row = try groupingSets?.row(of: group) ?? groups?.row(of: group) else {
                continue
            }
            try windowRows.add(row, from: RecordOrigin(offset: Int64(group)))
        }
        try windowRows.compute()
        return 0..<windowRows.count
    }

    /// Passes on a row that `endHeldRows` has numbered. Returns false if the query has none of these stages.
    mutating func emitHeldRow(_ number: Int) throws -> Bool {
        if let windowRows {
            row = try windowRows.takeRow(number)
            plan.rowWork.beginRow()
            if plan.explosions.isEmpty { try results.add(row) } else { try explode() }
            return true
        }
        guard let groupingSets else { return false }
        if let row = try groupingSets.row(of: number) { try results.add(row) }
        return true
    }
}
