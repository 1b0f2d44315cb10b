internal import ApusEvents
internal import ApusPrimitives

/// Says while a topic may have records of one key in two partitions that a sink has yet to write. Used by one task.
///
/// A topic of several partitions is *watched* from its first record, and from each change of their number. That ends once
/// all instances have committed what the topic had when its producers must have learnt of its partitions.
package struct RepartitionWatch {
    private struct Watch {
        let partitions: Int
        let began: MonotonicTime
        var counted: MonotonicTime
        var reviewed: MonotonicTime
        var ends: [Int64]?
        var isOver: Bool
    }

    /// Twice the time after which Kafka's producers ask for a topic's partitions again.
    private static let learningMilliseconds: Int64 = 600_000
    private static let countMilliseconds: Int64 = 1000
    private static let reviewMilliseconds: Int64 = 10_000

    /// By the names of topics, which are ASCII.
    private var watches: [String: Watch] = [:]

    package init() {}

    package mutating func isWatching(_ topic: String, _ context: any SinkContext) async throws
        -> Bool
    {
        let now = context.host.runtime.now
        // Keys also move between old partitions, which may come before a rebalance. A single one has no such moves.
        let isDue = watches[topic].map {
            $0.partitions > 1 && now.milliseconds(since: $0.counted) >= Self.countMilliseconds
        }
        if isDue ?? true {
            let count = try await context.partitionCount(of: topic)
            if count > watches[topic]?.partitions ?? 0 {
                watches[topic] = Watch(
                    partitions: count, began: now, counted: now, reviewed: now, isOver: count == 1)
            }
            watches[topic]?.counted = now
        }
        return watches[topic]?.isOver == false
    }

    /// Ends the watches that have served their purpose, and returns their topics.
    package mutating func takeEnded(_ context: any SinkContext) async throws -> [String] {
        let now = context.host.runtime.now
        var ended: [String] = []
        for (topic, var watch) in watches
        where !watch.isOver && now.milliseconds(since: watch.began) >= Self.learningMilliseconds
            && now.milliseconds(since: watch.reviewed) >= Self.reviewMilliseconds
        {
            if watch.ends == nil { watch.ends = try await context.ends(of: topic) }
            let positions = try await context.positions(in: topic)
            watch.isOver = (watch.ends ?? []).enumerated().allSatisfy { positions[$0] ?? 0 >= $1 }
            watch.reviewed = now
            watches[topic] = watch
            if watch.isOver { ended.append(topic) }
        }
        return ended
    }

    /// Names a key in a sink's list of last changes: FNV-1a with 128 bits, as the digits of a UUID.
    package static func identity(of texts: [String]) -> String {
        var hash: UInt128 = 0x6c62_272e_07bb_0142_62b8_2175_6295_c58d
        for text in texts {
            // No text has the byte that ends it.
            for byte in [Array(text.utf8), [0xff]].joined() {
                hash = (hash ^ UInt128(byte)) &* 0x100_0000_0000_0000_0000_013b
            }
        }
        let digits = String(hash, radix: 16)
        return String(repeating: "0", count: 32 - digits.utf8.count) + digits
    }
}
