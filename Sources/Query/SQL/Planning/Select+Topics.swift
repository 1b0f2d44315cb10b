internal import ApusPrimitives

extension Select {
    /// The query as it runs on topics. A name such as CURRENT_DATE becomes a call. In ksqlDB's dialect, that gets the
    /// member of the same name.
    func onTopics(_ rules: Rules) throws(SQLError) -> Select {
        if let term = partitioning.first {
            throw .unsupported(
                "PARTITION BY on a topic", at: term.place, "it gives a declared stream a new key")
        }
        guard
            allExpressions.contains(where: {
                $0.first { $0.bareName?.mayMeanPresent == true } != nil
            })
        else { return self }
        var aliases: [String] = []
        var readsRecords = !rules.isStrict && sources.contains { $0.function == nil }
        func changed(_ expression: Expression) throws(SQLError) -> Expression {
            try expression.replacing { node throws(SQLError) in
                guard let name = node.bareName, name.mayMeanPresent, name.index(in: aliases) == nil
                else { return nil }
                return try Expression(
                    .call(name.declared), readsRecords ? [node] : [], at: node.place)
            }
        }
        var select = self
        select.filter = try filter.map(changed)
        for index in joins.indices {
            select.joins[index].condition = try changed(joins[index].condition)
        }
        for case (let index, .expression(let item, let alias)) in items.enumerated() {
            let name = alias ?? (item.bareName?.mayMeanPresent == true ? item.bareName : nil)
            select.items[index] = .expression(try changed(item), alias: name)
        }
        for case .expression(_, let alias?) in items { aliases.append(alias.text.text) }
        select.groups = try groups.map(changed)
        select.having = try having.map(changed)
        for index in orderings.indices {
            select.orderings[index].expression = try changed(orderings[index].expression)
        }
        // In the arguments of a source, such a name is always the present.
        aliases = []
        readsRecords = false
        for (index, var source) in sources.enumerated() {
            source.arguments = try source.arguments.map(changed)
            select.setSource(source, at: index)
        }
        return select
    }
}

extension [Select.Source] {
    /// For a name that these sources lack. It is empty unless they are those of a subquery.
    func adviceOnOuterColumn(_ name: Name) -> String {
        lazy.compactMap(\.outerName).first.map {
            "; if it is a column of the query around this one, qualify it, as in \($0).\(name.text)"
        } ?? ""
    }
}
