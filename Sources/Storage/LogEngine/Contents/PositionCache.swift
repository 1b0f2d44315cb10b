internal import ApusPrimitives

/// The positions of the last appends and of the ends of the last reads. Readers at the end of the log
/// find their position here without an index.
///
/// Truncation and cleaning clear it. Bound: 16 entries.
struct PositionCache: Sendable {
    struct Place: Sendable, Equatable {
        /// The first batch that reaches `offset` starts at `position` in the segment, or the log ends
        /// there.
        let offset: Offset
        let segment: Offset
        let position: Int
    }

    /// Small enough for a linear search.
    private struct Ring: Sendable {
        var places: [Place] = []
        var next = 0

        mutating func add(_ place: Place) {
            if places.count < 8 { return places.append(place) }
            places[next] = place
            next = (next + 1) & 7
        }
    }

    private var appended = Ring()
    private var ends = Ring()

    mutating func noteAppend(_ place: Place) { appended.add(place) }

    mutating func noteReadEnd(_ place: Place) {
        if place != ends.places.last, find(place.offset) == nil { ends.add(place) }
    }

    func find(_ offset: Offset) -> Place? {
        for place in appended.places where place.offset == offset { return place }
        for place in ends.places where place.offset == offset { return place }
        return nil
    }

    mutating func clear() {
        appended = Ring()
        ends = Ring()
    }
}
