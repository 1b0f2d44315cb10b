package import ApusPrimitives

/// The gaps of one partition, for counting its offsets without them.
package struct OffsetGaps: Sendable, Equatable {
    /// Ascending, and without overlap.
    package let ranges: [Range<Offset>]

    package static let none = OffsetGaps([])

    /// Ignores a range that is negative or out of order, because the list may come from a peer.
    package init(_ ranges: [Range<Offset>]) {
        self.ranges = ranges.reduce(into: []) { kept, next in
            if next.lowerBound >= kept.last?.upperBound ?? .zero { kept.append(next) }
        }
    }

    /// Whether a log with this end is long enough to have a gap.
    package static func mayExist(below end: Offset) -> Bool { end.rawValue >= OffsetGap.unit }

    package func contains(_ offset: Offset) -> Bool { ranges.contains { $0.contains(offset) } }

    /// How many offsets from `start` up to `end` lie in no gap. It is 0 if `end` is the lower one.
    package func count(from start: Offset, to end: Offset) -> Int64 {
        let start = max(start, .zero)
        guard start < end else { return 0 }
        return ranges.reduce(end.distance(from: start)) { count, gap in
            let part = gap.clamped(to: start..<end)
            return count - part.upperBound.distance(from: part.lowerBound)
        }
    }

    /// The offset that is `count` before `end`, without those of gaps. It may be negative.
    package func offset(_ count: Int64, before end: Offset) -> Offset {
        var offset = end.advanced(by: -count)
        for gap in ranges.reversed() where gap.upperBound <= end && offset < gap.upperBound {
            let size = gap.upperBound.distance(from: gap.lowerBound)
            offset = offset < .zero ? offset : offset.advanced(by: -size)
        }
        return offset
    }
}
