internal import ApusPrimitives

/// One direction of a link, up to the far end of the bottlenecks on its way.
///
/// Whatever is sent comes out in order, also when a limit is set or lifted meanwhile. Without a bottleneck it comes out
/// at once and whole.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class Flow: @unchecked Sendable {
    private typealias Segment = (bytes: Bytes, passed: @Sendable (Bytes) -> Void)

    private let fabric: Fabric
    private let from: String
    /// Of the listener, if the flow carries its responses.
    private let port: UInt16?
    private let to: String
    /// It has met `Impairment.trickles`.
    private var trickles = false
    /// The first segment is in the bottlenecks.
    private var segments = Queue<Segment>()

    private static let segmentBytes = 4096

    init(fabric: Fabric, from: String, port: UInt16? = nil, to: String) {
        self.fabric = fabric
        self.from = from
        self.port = port
        self.to = to
    }

    /// Calls `passed` with each part of the piece when that has passed. An empty piece has one part.
    func send(_ piece: Bytes, passed: @escaping @Sendable (Bytes) -> Void) {
        if segments.isEmpty {
            if fabric.bottlenecks(from: from, to: to).isEmpty, impairment(of: piece) == nil {
                return passed(piece)
            }
            // The sender's own time may be ahead, and must not reserve a bottleneck for the future.
            fabric.agenda.after(microseconds: 0) { [self] in admitFirst() }
        }
        for start in stride(from: 0, to: max(piece.count, 1), by: Self.segmentBytes) {
            let end = min(start + Self.segmentBytes, piece.count)
            segments.append((piece.slice(start..<end), passed))
        }
    }

    /// Drops what has not passed yet.
    func discard() { segments = Queue() }

    private func impairment(of bytes: Bytes) -> Impairment? {
        let count = trickles && !bytes.isEmpty ? .max : bytes.count
        return fabric.impairment.flatMap {
            $0.affects(byteCount: count, from: from, port: port, to: to) ? $0 : nil
        }
    }

    private func admitFirst() {
        guard let segment = segments.first else { return }
        switch impairment(of: segment.bytes) {
        case .dropsLongPackets:
            fabric.agenda.after(microseconds: 250_000) { [self] in admitFirst() }
        case .trickles:
            trickles = true
            segments[0].bytes = segment.bytes.slice(1..<segment.bytes.count)
            segment.passed(segment.bytes.slice(0..<1))
            fabric.agenda.after(microseconds: 1_000_000) { [self] in
                if segment.bytes.count == 1 { segments.popFirst() }
                admitFirst()
            }
        case nil: admit(segment)
        }
    }

    private func admit(_ segment: Segment) {
        let now = fabric.agenda.now
        var end = now
        for bottleneck in fabric.bottlenecks(from: from, to: to) {
            end = max(end, bottleneck.admit(byteCount: segment.bytes.count, at: now))
        }
        fabric.agenda.at(end) { [self] in
            guard let segment = segments.popFirst() else { return }
            segment.passed(segment.bytes)
            admitFirst()
        }
    }
}
