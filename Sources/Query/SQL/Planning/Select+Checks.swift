internal import ApusPrimitives

extension Select {
    /// Other databases call the column of `COUNT(*)` count.
    func refuseNameOfAggregate(_ node: Expression) throws(SQLError) {
        guard let name = node.bareName, Aggregate(rawValue: name.declared) != nil,
            expressions.contains(where: { $0.kind == .call(name.declared) })
        else { return }
        throw SQLError(
            "no result is called \(name.text); write \(name.declared)(…) AS \(name.text)",
            at: node.place)
    }

    var expressions: [Expression] {
        items.compactMap { if case .expression(let expression, _) = $0 { expression } else { nil } }
    }

    var isGrouped: Bool {
        !groups.isEmpty || groupingSets != nil || having != nil || window != nil
            || (expressions + orderings.map(\.expression)).contains {
                $0.first { Aggregate(of: $0) != nil } != nil
            }
    }

    /// For an error of a streaming query. Empty unless GROUP BY has a number.
    var adviceOnNumberedGroup: String {
        groups.compactMap { $0.literal?.integer }.first.map {
            ". In a streaming query the \($0) of GROUP BY is a constant, so name the column"
        } ?? ""
    }

    /// What it needs that only a stream job has; nil if a `Pipeline` can run it.
    var featureOfJobs: String? {
        let features: KeyValuePairs = [
            "a SESSION window": window != nil && window?.advance == nil, "EMIT FINAL": emitsFinal,
            "EMIT CHANGES with a join": emitPlace != nil && !joins.isEmpty,
            "EMIT CHANGES with a window's GRACE PERIOD or RETENTION":
                emitPlace != nil && window?.grace ?? window?.retention != nil,
        ]
        return features.first(where: \.value)?.key
    }

    /// Throws unless a `Pipeline` can run it.
    func requireNoJob() throws(SQLError) {
        if let feature = featureOfJobs {
            throw .unsupported(
                "\(feature) \(emitPlace == nil ? "without EMIT" : "on a topic")",
                at: emitPlace ?? window?.place ?? place,
                "use EMIT on streams that CREATE STREAM has declared")
        }
        guard let place = emitPlace else { return }
        guard let source else { throw SQLError("EMIT CHANGES needs FROM", at: place) }
        let refused: KeyValuePairs = [
            "ORDER BY": !orderings.isEmpty, "DISTINCT": isDistinct, "TABLE(…)": source.isTable,
        ]
        if let feature = refused.first(where: \.value)?.key {
            throw .unsupported("EMIT CHANGES with \(feature)", at: place, "leave one of them out")
        }
    }
}

extension Expression {
    /// nil unless it is a column.
    var columnName: String? {
        switch kind {
        case .column(_, let name): name.text.text
        case .declared(_, _, let name): name
        default: nil
        }
    }

    var isStoredWindowBound: Bool {
        if case .declared(_, _, let name) = kind {
            DeclaredSource.windowFields.contains { $0.name == name }
        } else {
            false
        }
    }

    /// Whether the two are the same, if `Binder` has made them.
    func matches(_ other: Expression) -> Bool {
        size == other.size && kind == other.kind && literal?.sample == other.literal?.sample
            && operands.elementsEqual(other.operands) { $0.matches($1) }
    }
}
