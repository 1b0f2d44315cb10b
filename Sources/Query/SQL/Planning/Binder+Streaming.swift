internal import ApusPrimitives

/// The rules for queries that never end.
extension Binder {
    /// Each join makes the names of a job's topics longer.
    private static let mostJoins = 8

    var makesTable: Bool { written.isGrouped || sources[0].isTable }

    /// Throws unless a stream job can run the query.
    func requireStreamable() throws(SQLError) {
        let refused: KeyValuePairs = [
            "ORDER BY": !written.orderings.isEmpty, "DISTINCT": written.isDistinct,
            "a windowed input": sources.contains { $0.window != nil },
            "a window on a table": sources[0].isTable && written.window != nil,
            "PARTITION BY on a table": makesTable && !partitioning.isEmpty,
            "EXPLODE on a table": makesTable
                && written.expressions.contains { $0.first { $0.kind == .call("EXPLODE") } != nil },
            "EMIT FINAL without a window": written.emitsFinal && written.window == nil,
            "grouping by a MAP": groups.contains { $0.type?.hasMap == true },
            "a join of more than \(Self.mostJoins + 1) sources": written.joins.count
                > Self.mostJoins,
        ]
        if let feature = refused.first(where: \.value)?.key {
            throw .unsupported("in a streaming query, \(feature)", at: written.place)
        }
        for (index, join) in written.joins.enumerated() { try requireStreamable(join, at: index) }
        if sources[0].isTable { try requireUndoableAggregates() }
    }

    private func requireUndoableAggregates() throws(SQLError) {
        let undoable: [Aggregate] = [.count, .sum, .average, .list, .histogram]
        for expression in written.expressions + [written.having].compactMap(\.self) {
            let found = expression.first { Aggregate(of: $0).map(undoable.contains) == false }
            guard let found, let aggregate = Aggregate(of: found) else { continue }
            throw .unsupported(
                "in a streaming query, \(aggregate.rawValue) of a table", at: found.place,
                "it cannot take back a row that has changed; a table takes only "
                    + undoable.map(\.rawValue).joined(separator: ", "))
        }
    }

    /// For each item, whether it is a part of the key of a result that is a table.
    var itemsAreKeys: [Bool] {
        items.map(\.value.expression).map { item in
            if written.isGrouped {
                return groups.contains { $0.expression.matches(item) }
                    || DeclaredSource.windowFields.contains { $0.name == item.columnName }
            }
            let own = joinKeys.first { $0.key.expression.matches(item) }?.probe.expression ?? item
            guard case .declared(0, let index, _) = own.kind else { return false }
            return index < sources[0].keyCount || item.isStoredWindowBound
        }
    }

    /// A joined table of which the query reads more than so many columns; nil if there is none.
    ///
    /// - Parameter counts: one for each source.
    func joinedTable(readBeyond counts: [Int]) -> DeclaredSource? {
        zip(sources.indices, counts).first { index, count in
            guard sources.count > 1, sources[index].isTable, sources[index].columns.count > count
            else { return false }
            var narrowed = sources
            narrowed[index].columns.removeSubrange(count...)
            let other = try? Binder(written, sources: narrowed, rules, isStreaming: true)
            return other?.items.count != items.count
        }.map { sources[$0.0] }
    }

    private func requireStreamable(_ join: Select.Join, at index: Int) throws(SQLError) {
        let (source, place) = (sources[index + 1], join.source.place)
        if source.isTable {
            guard join.within == nil else {
                throw SQLError("a table is joined without WITHIN", at: place)
            }
            guard source.keyCount == 1,
                case .declared(index + 1, 0, _) = joinKeys[index].key.expression.kind
            else {
                throw SQLError(
                    "\(source.title) can be joined only by its PRIMARY KEY, which must be one column",
                    at: join.condition.place)
            }
            return
        }
        guard !sources[0].isTable else {
            throw SQLError(
                "a table can be joined only with tables; put the stream first", at: place)
        }
        guard index == 0 else {
            throw .unsupported("a join with a stream after another join", at: place)
        }
        guard join.within != nil else {
            throw SQLError("a join of two streams needs a span, such as WITHIN 1 HOUR", at: place)
        }
        if join.isLeft, join.grace == nil {
            throw .unsupported(
                "a left join of streams without GRACE PERIOD", at: place,
                "add one after WITHIN, to say how long a partner is awaited")
        }
    }

    /// Moves the items that make the result's key to the front, and returns the result's columns.
    func arrangeColumns() throws(SQLError) -> [SQLColumn] {
        var keys: [Item] = []
        for (choices, value, description) in try keyParts() {
            let found = choices.lazy.map { choice in
                self.items.indices.filter { self.items[$0].value.expression.matches(choice) }
            }
            guard let indexes = found.first(where: { !$0.isEmpty }) else {
                throw SQLError(
                    "SELECT must have \(description), because it is in the result's key"
                        + written.adviceOnNumberedGroup,
                    at: written.place)
            }
            guard indexes.count == 1 else {
                throw SQLError(
                    "SELECT has \(description) twice; AS_VALUE(…) copies a key into the value",
                    at: items[indexes[1]].value.expression.place)
            }
            keys.append(Item(value: value, name: items.remove(at: indexes[0]).name))
        }
        items = keys + items
        return try items.enumerated().map { index, item throws(SQLError) in
            guard let type = item.value.type else {
                throw SQLError(
                    "NULL has no type; write CAST(NULL AS STRING) or another",
                    at: item.value.expression.place)
            }
            return SQLColumn(SQLField(item.name, type), index < keys.count ? .key : .value)
        }
    }

    /// Gives the items the types of the sink's columns.
    ///
    /// - Parameter columns: what `arrangeColumns` has returned.
    func convert(_ columns: [SQLColumn], to sink: DeclaredSource) throws(SQLError) {
        guard
            columns.elementsEqual(
                sink.columns, by: { $0.name.exact == $1.name.exact && $0.role == $1.role })
        else {
            let lists = [columns, sink.columns].map { all in
                all.map { $0.name + ($0.role == .value ? "" : " (\($0.role.name))") }.joined(
                    separator: ", ")
            }
            throw SQLError(
                "the query gives the columns \(lists[0]), and \(sink.title) has \(lists[1])",
                at: written.place)
        }
        for (index, column) in sink.columns.enumerated() where column.type != columns[index].type {
            items[index].value = TypedExpression(
                expression: try Typer.assign(items[index].value, to: column.type, budget),
                type: column.type
            )
        }
    }

    /// For each part of the key: what may stand for it in SELECT, best first, and what computes it.
    private func keyParts() throws(SQLError) -> [([Expression], TypedExpression, String)] {
        func part(_ term: TypedExpression) -> ([Expression], TypedExpression, String) {
            (
                [term.expression], term,
                term.expression.columnName ?? "the expression at \(term.expression.place)"
            )
        }
        if written.isGrouped {
            guard !groups.isEmpty else {
                throw SQLError(
                    "a table needs a key; for one row, write SELECT 1 AS id, … GROUP BY 1",
                    at: written.place)
            }
            return groups.map(part)
        }
        if !partitioning.isEmpty {
            return partitioning.count == 1 && partitioning[0].type == nil
                ? [] : partitioning.map(part)
        }
        if sources[0].isTable {
            return try (0..<sources[0].keyCount).map { index throws(SQLError) in
                let (choices, value, name) = part(try column(index, of: 0, at: written.place))
                let equal = joinKeys.filter { $0.probe.expression.matches(value.expression) }
                return (choices + equal.map(\.key.expression), value, name)
            }
        }
        if let key = unnamedJoinKey { return [([key.value.expression], key.value, key.name)] }
        guard let last = joinKeys.last else {
            return try (0..<sources[0].keyCount).map { index throws(SQLError) in
                part(try column(index, of: 0, at: written.place))
            }
        }
        // Joins in a row on equal columns share their key.
        var (equal, value) = ([last.probe.expression, last.key.expression], last.probe)
        for (probe, key) in joinKeys.dropLast().reversed() {
            guard
                equal.contains(where: { $0.matches(probe.expression) || $0.matches(key.expression) }
                )
            else { break }
            (equal, value) = ([probe.expression, key.expression] + equal, probe)
        }
        let columns = equal.filter { $0.columnName != nil }
        return [(columns, value, "the join's column \(columns.first?.columnName ?? "")")]
    }
}

extension Select {
    /// Whether it is an aggregate of a declared table. With EMIT, only a stream job can run that.
    func groupsTable(in catalog: SQLCatalog) -> Bool {
        isGrouped && source.flatMap(catalog.source)?.isTable == true
    }
}
