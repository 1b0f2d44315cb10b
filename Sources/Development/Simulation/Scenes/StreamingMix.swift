/// Which nodes of a cluster stream to their followers and from their leaders. The others only fetch, as Kafka's do.
enum StreamingMix {
    case all, off
    case allBut(node: Int)
    /// With a window that the small records of a simulation fill.
    case narrow

    init(seed: UInt64) {
        self =
            switch seed % 8 {
            case 1: .off
            case 2...4: .allBut(node: Int(seed % 8) - 1)
            case 5: .narrow
            default: .all
            }
    }

    func settings(of node: Int) -> [String] {
        switch self {
        case .off, .allBut(node): ["replica.stream.window.bytes=0"]
        case .narrow: ["replica.stream.window.bytes=2000"]
        case .all, .allBut: []
        }
    }
}
