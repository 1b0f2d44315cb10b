package import ApusPrimitives

/// The keys and the rows of joins.
extension StreamPlan {
    /// The key by which a row looks for its partners; nil if the row can have no result.
    package func probe(of row: [SQLValue], in join: Int) throws -> Bytes? {
        let key = try value(plan.joins[join].probes[0], row)
        return key.isNull && !joins[join].isLeft && !beginsWithTable
            ? nil : PackedValues.pack(CollectionOfOne(key), asKey: true)
    }

    /// The key of a row of the join's own source; nil if it is null.
    package func key(of own: [SQLValue], in join: Int) throws -> Bytes? {
        let key = try value(
            plan.joins[join].keys[0], repeatElement(.null, count: width(of: 0...join)) + own)
        return key.isNull ? nil : PackedValues.pack(CollectionOfOne(key), asKey: true)
    }

    package func row(joining left: Bytes, _ right: Bytes?, in join: Int) throws(DecodeError)
        -> [SQLValue]
    {
        let own = join + 1
        let earlier = try row(left, of: 0...join)
        guard let right else { return earlier + repeatElement(.null, count: sources[own].width) }
        return try earlier + row(right, of: own...own)
    }

    /// Unpacks a stored row of these sources. It gets a null for each column that they have gained since.
    ///
    /// Sources only ever gain columns, so a row's length tells how many each of them had.
    private func row(_ stored: Bytes, of range: ClosedRange<Int>) throws(DecodeError) -> [SQLValue]
    {
        var row = try PackedValues.unpack(stored)
        let missing = width(of: range) - row.count
        if missing == 0 { return row }
        let gains = formerColumnCounts.lazy.map { counts in
            zip(self.sources, counts).map { $0.source.columns.count - $1 }
        }
        guard
            let gained = gains.first(where: {
                $0.count == sources.count && $0.allSatisfy { $0 >= 0 }
                    && $0[range].reduce(0, +) == missing
            })
        else { throw PackedValues.damage }
        var start = 0
        for index in range {
            let formerEnd = start + sources[index].source.columns.count - gained[index]
            row.insert(contentsOf: repeatElement(.null, count: gained[index]), at: formerEnd)
            start += sources[index].width
        }
        return row
    }

    private func width(of range: ClosedRange<Int>) -> Int {
        sources[range].reduce(0) { $0 + $1.width }
    }
}
