/// Chooses the source of a join that is streamed, and the order in which the others are looked up.
///
/// It streams the largest source. Then it takes the source that is likely to leave the fewest rows, among those that an
/// equality ties to the sources so far. Of two sources that are tied, the smaller is assumed to have the key.
struct JoinOrder {
    struct Source {
        var size: Int64?
        /// Whether it has to follow all sources that are written before it, as that of a left join does.
        var isPinned = false
        var isFiltered = false
    }

    /// The sources that each side of an equality reads.
    typealias Equality = (left: Set<Int>, right: Set<Int>)

    /// The share of rows that a filter is assumed to keep.
    private static let filteredShare = 0.25

    let sources: [Source]
    let equalities: [Equality]

    /// - Parameter mostHeld: the first source is streamed unless another has more rows than this, and than the first.
    func order(mostHeld: Int64) -> [Int] {
        var order = [streamed(mostHeld: mostHeld)]
        while let firstLeft = sources.indices.first(where: { !order.contains($0) }) {
            let tied = sources.indices.filter { !order.contains($0) && !sources[$0].isPinned }
                .compactMap { source in growth(by: source, after: order).map { (source, $0) } }
            order.append(tied.min { $0.1 < $1.1 }?.0 ?? firstLeft)
        }
        return order
    }

    private func streamed(mostHeld: Int64) -> Int {
        guard let first = sources[0].size else { return 0 }
        var largest = (source: 0, size: max(first, mostHeld))
        for (index, source) in sources.enumerated() where !source.isPinned {
            if let size = source.size, size > largest.size { largest = (index, size) }
        }
        return largest.source
    }

    /// About how many rows of the source match one row so far; nil if no equality ties it to them.
    private func growth(by source: Int, after placed: [Int]) -> Double? {
        let partners = equalities.flatMap { [$0, (left: $0.right, right: $0.left)] }
            .filter { $0.left == [source] && $0.right.isSubset(of: placed) }.flatMap(\.right)
        guard let largest = partners.map(size).max() else { return nil }
        return max(size(of: source) / largest, 1)
            * (sources[source].isFiltered ? Self.filteredShare : 1)
    }

    private func size(of source: Int) -> Double { Double(max(sources[source].size ?? 1, 1)) }
}
