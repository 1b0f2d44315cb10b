package import ApusPrimitives

/// The lines of the events that wait for the audit topic, in order. Performs no I/O.
///
/// While it is full, further events are only counted.
package struct AuditQueue: Sendable {
    /// A batch ends with the line that brings it to this size.
    private static let batchBytes = 256 << 10

    private let limit: Int
    private var lines: [Bytes] = []
    private var bytes = 0
    private var lostCount = 0

    package init(limit: Int = 8 << 20) { self.limit = limit }

    package mutating func add(_ line: Bytes) {
        guard bytes < limit else {
            lostCount += 1
            return
        }
        lines.append(line)
        bytes += line.count
    }

    /// The oldest lines. They stay until they are removed.
    package var batch: [Bytes] {
        var size = 0
        return Array(
            lines.prefix { line in
                defer { size += line.count }
                return size < Self.batchBytes
            })
    }

    /// Counts the batch as lost.
    package mutating func giveUp(_ batch: [Bytes]) {
        drop(batch)
        lostCount += batch.count
    }

    private mutating func drop(_ batch: [Bytes]) {
        lines.removeFirst(batch.count)
        bytes -= batch.reduce(0) { $0 + $1.count }
    }

    /// For a batch that was written. Returns the event that counts those which were lost; nil if none was.
    package mutating func remove(_ batch: [Bytes]) -> AuditEvent? {
        drop(batch)
        guard lostCount > 0 else { return nil }
        var loss = AuditEvent(AuditEvent.lossRequest, of: .unknown, .failure)
        loss.count = exchange(&lostCount, with: 0)
        return loss
    }
}
