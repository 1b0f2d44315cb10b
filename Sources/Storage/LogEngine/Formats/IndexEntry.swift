package import ApusPrimitives

/// An entry of a fixed size in an index file.
package protocol IndexEntry: Sendable, Equatable {
    static var size: Int { get }
    init(from bytes: Bytes, at position: Int)
    func write(into writer: inout ByteWriter)
    /// Whether this entry may follow `earlier`. Both columns of an index ascend.
    func mayFollow(_ earlier: Self) -> Bool
}

/// An entry of `.index`: a batch's last offset relative to the segment's base, and its position.
package struct OffsetIndexEntry: IndexEntry {
    package let relativeOffset: Int32
    package let position: Int32

    package static let size = 8

    package init(relativeOffset: Int32, position: Int32) {
        self.relativeOffset = relativeOffset
        self.position = position
    }

    package init(from bytes: Bytes, at place: Int) {
        relativeOffset = bytes.load(at: place, as: Int32.self)
        position = bytes.load(at: place + 4, as: Int32.self)
    }

    package func write(into writer: inout ByteWriter) {
        writer.write(relativeOffset)
        writer.write(position)
    }

    package func mayFollow(_ earlier: OffsetIndexEntry) -> Bool {
        relativeOffset > earlier.relativeOffset && position > earlier.position
    }
}

/// An entry of `.timeindex`: the greatest timestamp so far, and the last offset of the batch that has
/// it, relative to the segment's base.
package struct TimeIndexEntry: IndexEntry {
    package let timestamp: Timestamp
    package let relativeOffset: Int32

    package static let size = 12

    package init(timestamp: Timestamp, relativeOffset: Int32) {
        self.timestamp = timestamp
        self.relativeOffset = relativeOffset
    }

    package init(from bytes: Bytes, at place: Int) {
        timestamp = Timestamp(bytes.load(at: place, as: Int64.self))
        relativeOffset = bytes.load(at: place + 8, as: Int32.self)
    }

    package func write(into writer: inout ByteWriter) {
        writer.write(timestamp.rawValue)
        writer.write(relativeOffset)
    }

    package func mayFollow(_ earlier: TimeIndexEntry) -> Bool {
        timestamp > earlier.timestamp && relativeOffset >= earlier.relativeOffset
    }
}

extension IndexEntry {
    /// How many of a file's first `count` entries come before the zeros at its end.
    ///
    /// Kafka creates the indexes of its active segment at full size and trims them when it rolls, which
    /// a crash prevents. No real entry is all zeros, because a segment's first batch gets no entry.
    package static func countBeforeZeros(in file: any File, of count: Int) throws(FileError) -> Int
    {
        func isZero(_ number: Int) throws(FileError) -> Bool {
            let bytes = try file.read(count: size, at: number * size)
            return (0..<size).allSatisfy { bytes[$0] == 0 }
        }
        guard count > 0, try isZero(count - 1) else { return count }
        var low = 0
        var high = count - 1
        while low < high {
            let middle = low + (high - low) / 2
            if try isZero(middle) { high = middle } else { low = middle + 1 }
        }
        return low
    }
}
