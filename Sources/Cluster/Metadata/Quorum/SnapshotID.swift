package import ApusPrimitives

/// The name of a snapshot: it holds everything below `endOffset`, whose last record has this epoch.
package struct SnapshotID: Hashable, Comparable, Sendable, CustomStringConvertible {
    package let endOffset: Offset
    package let epoch: LeaderEpoch

    package init(endOffset: Offset, epoch: LeaderEpoch) {
        self.endOffset = endOffset
        self.epoch = epoch
    }

    /// That of a new cluster: it holds voters and no data, and is never served.
    package static let founding = SnapshotID(endOffset: .zero, epoch: .zero)

    package static func < (left: Self, right: Self) -> Bool {
        (left.endOffset, left.epoch) < (right.endOffset, right.epoch)
    }

    package var description: String { "\(endOffset)-\(epoch)" }
}

/// Snapshots are files, named as Kafka names them: the end in 20 digits, the epoch in 10.
extension SnapshotID {
    private static let suffix = ".checkpoint"

    package var fileName: String {
        func digits(_ value: Int64, _ count: Int) -> String {
            let text = String(value)
            return String(repeating: "0", count: max(count - text.utf8.count, 0)) + text
        }
        return digits(endOffset.rawValue, 20) + "-" + digits(Int64(epoch.rawValue), 10)
            + Self.suffix
    }

    /// Nil where the file is not a snapshot, or not a finished one.
    package init?(fileName name: String) {
        guard name.hasSuffix(Self.suffix) else { return nil }
        let parts = name.dropLast(Self.suffix.utf8.count).split(separator: "-")
        guard parts.count == 2, let end = Int64(parts[0]), let epoch = Int32(parts[1]) else {
            return nil
        }
        self.init(endOffset: Offset(end), epoch: LeaderEpoch(epoch))
        // Without the check other ways to write the numbers would pass.
        if fileName != name { return nil }
    }
}
