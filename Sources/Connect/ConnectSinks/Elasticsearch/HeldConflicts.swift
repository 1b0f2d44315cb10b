internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives
internal import LogCore

/// Changes that the server has refused because their documents have higher versions.
///
/// If a change is a repeat, the record that gave the higher version comes again soon and releases it. One that is still
/// here after the wait is taken for the newer of the two. It is then due, with the version that its document has.
///
/// Bound: all are due once they have 8 MiB.
struct HeldConflicts {
    static let waitMilliseconds: Int64 = 10_000
    private static let mostBytes = 8 << 20

    private var held: [DocumentChange.Target: (change: DocumentChange, since: MonotonicTime)] = [:]
    private var bytes = 0

    var isFull: Bool { bytes >= Self.mostBytes }

    /// For each partition, the first offset that is not written yet.
    var firstOffsets: [EventPartition: Int64] {
        Dictionary(
            held.values.map { ($0.change.origin.partition, $0.change.origin.raw.offset) },
            uniquingKeysWith: min)
    }

    /// It replaces an earlier change of its document, and takes over the time that this has waited.
    mutating func hold(_ change: DocumentChange, storedVersion: Int64, at now: MonotonicTime) {
        let since = held[change.target]?.since ?? now
        release(change.target)
        var raised = change
        raised.version = storedVersion
        held[change.target] = (raised, since)
        bytes += change.size
    }

    /// Is called when a later change of the document has been written.
    mutating func release(_ target: DocumentChange.Target) {
        if !held.isEmpty { bytes -= held.removeValue(forKey: target)?.change.size ?? 0 }
    }

    /// Returns them in the order of their offsets.
    ///
    /// - Parameter now: nil takes all.
    mutating func takeDue(at now: MonotonicTime?) -> [DocumentChange] {
        let due = held.values.filter { each in
            isFull
                || now.map { $0.milliseconds(since: each.since) >= Self.waitMilliseconds } ?? true
        }.map(\.change)
        for change in due { release(change.target) }
        return due.sorted { $0.origin.raw.offset < $1.origin.raw.offset }
    }

    /// Reads a reason such as `[7]: version conflict, current version [5] is higher than the one provided [3]`.
    static func storedVersion(in reason: String) -> Int64? {
        // The id comes first, and may have the same words.
        guard let range = reason.ranges(of: "current version [").last else { return nil }
        return Int64(reason[range.upperBound...].prefix { $0 != "]" })
    }
}
