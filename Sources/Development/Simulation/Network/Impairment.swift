/// A way between hosts that still acknowledges, and lets short messages through, but makes next to no progress.
enum Impairment: Sendable, Equatable {
    /// No long packet reaches the host, so its stream stands still there.
    case dropsLongPackets(to: String)
    /// The listener's responses to these hosts pass at one byte a second, from the first that is longer than `above` on.
    case trickles(from: String, port: UInt16, to: [String], above: Int)

    static let longestPacket = 1200

    /// - Parameter port: of the listener, if the bytes are its responses.
    func affects(byteCount: Int, from sender: String, port: UInt16?, to receiver: String) -> Bool {
        switch self {
        case .dropsLongPackets(let host): host == receiver && byteCount > Self.longestPacket
        case .trickles(let host, let listener, let hosts, let above):
            host == sender && listener == port && hosts.contains(receiver) && byteCount > above
        }
    }
}
