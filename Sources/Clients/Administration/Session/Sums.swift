package import ApusPrimitives
package import ApusRecordFormat

extension Offset {
    /// How many offsets lie between two, without those of gaps; nil if one is not known.
    package static func count(from start: Offset?, to end: Offset?, without gaps: OffsetGaps?)
        -> Int64?
    {
        guard let start, let end, start >= .zero else { return nil }
        return (gaps ?? .none).count(from: start, to: end)
    }
}

extension Sequence {
    /// The sum of a figure; nil if a part of it is not known, or the sum is too large.
    package func total(_ figure: (Element) -> Int64?) -> Int64? {
        var sum: Int64 = 0
        for element in self {
            guard let next = figure(element)?.addingReportingOverflow(sum), !next.overflow else {
                return nil
            }
            sum = next.partialValue
        }
        return sum
    }
}
