/// Which nodes of a cluster stream to their followers and from their leaders, and over how many connections. The others only
/// fetch, as Kafka's do.
struct StreamingMix {
    enum Streams {
        case all, off
        case allBut(node: Int)
        /// With a window that the small records of a simulation fill.
        case narrow
    }

    static let all = StreamingMix(.all)

    private let streams: Streams
    /// For each leader.
    private let fetcherCount: Int

    init(_ streams: Streams) {
        self.streams = streams
        fetcherCount = 1
    }

    init(seed: UInt64) {
        streams =
            switch seed % 8 {
            case 1: .off
            case 2...4: .allBut(node: Int(seed % 8) - 1)
            case 5: .narrow
            default: .all
            }
        fetcherCount = 1 + Int(seed % 3)
    }

    func settings(of node: Int) -> [String] {
        let fetchers = "num.replica.fetchers=\(fetcherCount)"
        return switch streams {
        case .off, .allBut(node): [fetchers, "replica.stream.window.bytes=0"]
        case .narrow: [fetchers, "replica.stream.window.bytes=2000"]
        case .all, .allBut: [fetchers]
        }
    }
}
