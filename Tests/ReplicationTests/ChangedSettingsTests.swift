import ApusLogEngine
import ApusPrimitives
import Testing

@testable import ApusReplication

@Suite("A follower takes what its leader has stored under other settings")
struct ChangedSettingsTests {
    @Test(
        "no setting of the topic makes it refuse a batch",
        arguments: [
            ["segment.bytes": "1048576"], ["max.message.bytes": "100"],
            ["segment.index.bytes": "24", "index.interval.bytes": "1"],
            ["cleanup.policy": "compact"], ["message.timestamp.before.max.ms": "1"],
            ["message.timestamp.type": "LogAppendTime"], ["compression.type": "gzip"],
        ])
    func anySetting(settings: [String: String]) throws {
        let replica = try FollowingReplica(settings: settings)
        for sizes in [[2 << 20], [10], Array(repeating: 300_000, count: 5), [2 << 20]] {
            try replica.copy(valueSizes: sizes)
        }
        #expect(try replica.partition.currentLog.logEndOffset == Offset(8))
    }

    @Test("a response that is larger than segment.bytes gets a segment of its own")
    func ownSegment() throws {
        let replica = try FollowingReplica(settings: ["segment.bytes": "1048576"])
        for sizes in [[10], [600_000, 600_000], [10], [10]] { try replica.copy(valueSizes: sizes) }
        let bases = try replica.partition.currentLog.segments.map(\.baseOffset.rawValue)
        #expect(bases == [0, 1, 3])
    }
}
