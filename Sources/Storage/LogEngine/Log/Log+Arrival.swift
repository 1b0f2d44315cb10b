package import ApusPrimitives

/// When records arrived in their partition, for `LogConfiguration.agesFromArrival`.
///
/// Kafka's files have no place for that time, so a segment's modification time stands for it. A copy of old records
/// takes the time from its source. Otherwise each move would let the partition grow for another period of retention.
///
/// Invariant: no record has arrived after the modification time of its segment, or of any later segment. So whatever
/// else writes to a segment can only delay its deletion.
extension Log {
    /// A time by which the slice's records had arrived; nil if it cannot be told.
    package func arrival(of slice: LogSlice) -> Timestamp? {
        let now = context.world.clock.wall()
        return try? withContents { (contents, _) throws(LogError) -> Timestamp? in
            guard let index = contents.segmentIndex(for: slice.trust.segment) else { return nil }
            return try contents.modified(ofSegment: index, now: now)
        }
    }

    /// Call it after an append of copied records, which had all arrived by `time`.
    package func noteArrival(by time: Timestamp) {
        try? withContents { (contents, _) throws(LogError) in
            contents.backdate(segment: contents.activeIndex, to: time)
        }
    }

    /// Gives the segments of a complete copy the times of its source, which must not change meanwhile. Blocks.
    func takeArrivals(of source: Log) throws(LogError) {
        let now = context.world.clock.wall()
        let ends = try withContents { (contents, _) throws(LogError) in
            contents.segments.indices.map { contents.end(ofSegment: $0) }
        }
        for (index, end) in ends.enumerated() {
            let time = try source.withContents { (contents, _) throws(LogError) in
                try contents.modified(
                    ofSegment: contents.segmentIndex(for: end.advanced(by: -1)) ?? 0, now: now)
            }
            try withContents { (contents, _) throws(LogError) in
                contents.backdate(segment: index, to: time)
            }
        }
    }
}
