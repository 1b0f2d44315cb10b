internal import ApusLogEngine
internal import ApusPrimitives

/// One reading of all closed segments of this broker, a part at a time.
///
/// Goes through the partitions topic by topic and begins with any, so that a broker that is often
/// restarted comes to all of them.
struct CheckRound: Sendable {
    enum Step: Sendable {
        /// All that was read is what was written.
        case passed
        case damaged(DamagedPlace, Partition)
        case finished
    }

    /// A round reads this many bytes at a time.
    static let partBytes = 65_536...(1 << 20)
    /// To look at a partition without closed segments counts as much.
    private static let leastBytes = 4096

    private let topics: [String]
    /// Topics left behind.
    private var topicCount = 0
    private var partition = 0
    private var offset = Offset.zero
    /// Whether somebody else had opened the partition's log.
    private var wasOpen = true

    /// - Parameter first: any number; says where to begin.
    init(_ topics: [String], first: UInt64) {
        let first = topics.isEmpty ? 0 : Int(first % UInt64(topics.count))
        self.topics = Array(topics[first...] + topics[..<first])
    }

    /// Reads until it has about `byteCount` bytes, or finds damage. Blocks.
    mutating func step(_ view: ClusterView, byteCount: Int) -> Step {
        var done = 0
        while done < byteCount {
            guard topicCount < topics.count else { return .finished }
            let partitions = view.partitions(of: topics[topicCount])
            guard partition < partitions.count else {
                (topicCount, partition) = (topicCount + 1, 0)
                continue
            }
            done += Self.leastBytes
            guard let current = partitions[partition] else {
                leave()
                continue
            }
            let log = current.currentLog
            if offset == .zero { wasOpen = log.isOpen }
            do throws(LogError) {
                let part = try log.check(
                    from: offset, byteCount: max(byteCount - done, 1), isClosedOnly: true)
                switch part {
                case .sound(let end, let count):
                    offset = end
                    done += count
                case .damaged(let place):
                    offset = place.next
                    return .damaged(place, current)
                case .end:
                    if !wasOpen { try log.closeAfterCheck() }
                    leave()
                }
            } catch {
                // Offline, deleted, or cannot be opened: that has been said.
                leave()
            }
        }
        return .passed
    }

    private mutating func leave() {
        partition += 1
        offset = .zero
    }
}
