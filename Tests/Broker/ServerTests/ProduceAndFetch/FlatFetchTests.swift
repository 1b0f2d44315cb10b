import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusLogEngine
@testable import ApusReplication
@testable import ApusRequests

@Suite("A fetch's response is written as the generated code does it") struct FlatFetchTests {
    @Test("in every version", arguments: FetchHandler.versions, [false, true])
    func layout(version: Int16, isIncremental: Bool) throws {
        let lone = try LonePartition()
        _ = try lone.partition.append(batch(["x", "y"]), acks: 1, now: PosixClock().wall())
        var outcome = FetchOutcome(capacity: 0, isForFollower: false)
        // Those at offset 2 are no news. So "a" continues after "b" in an incremental response.
        let asked = [("z", 2), ("a", 0), ("b", 2), ("a", 0), ("größe", 0), ("a", 0), ("a", 2)]
        for (index, (name, offset)) in asked.enumerated() {
            var target = FetchTarget(
                topic: name, topicID: TopicID(high: 1, low: UInt64(name.utf8.first ?? 0)),
                partition: Int32(index), fetchOffset: Offset(Int64(offset)), maxBytes: 1000,
                currentLeaderEpoch: -1)
            (target.sentHighWatermark, target.sentLogStart) = (Offset(2), .zero)
            var read = try lone.partition.read(
                from: target.fetchOffset, isolation: index == 1 ? .committed : .uncommitted,
                maxBytes: 1000, minOneBatch: true)
            if index == 3 {
                read.preferred = BrokerID(3)
                read.aborted = [
                    AbortedTransaction(
                        producerID: ProducerID(7), firstOffset: Offset(1), lastOffset: Offset(2),
                        lastStableOffset: Offset(3))
                ]
            }
            if index == 4 { read.copy = Bytes([UInt8](repeating: 5, count: read.slice.count)) }
            outcome.add(target, of: lone.partition, read)
        }
        outcome.noteSent(to: 1, isIncremental: isIncremental) { _, _ in }
        try #require(outcome.isFlat)
        let response = outcome.response(session: 9)
        let expected: [[Int32]] =
            isIncremental ? [[1, 3], [4], [5]] : [[0], [1], [2], [3], [4], [5, 6]]
        #expect(response.responses.map { $0.partitions.map(\.partitionIndex) } == expected)
        for requests in [nil, 7] as [Int64?] {
            try compare(outcome, version, streamRequests: requests)
        }
    }

    private func compare(_ outcome: FetchOutcome, _ version: Int16, streamRequests: Int64?) throws {
        let response = outcome.response(session: 9, streamRequests: streamRequests)
        var flat = ByteWriter()
        var generated = ByteWriter()
        let codes = outcome.write(
            to: &flat, correlationID: 4, session: 9, version: version,
            streamRequests: streamRequests)
        ResponseHeader(correlationId: 4).encode(
            into: &generated, apiKey: .fetch, apiVersion: version)
        response.encode(into: &generated, version: version)
        let (ours, theirs) = (flat.finishPayloads(), generated.finishPayloads())
        #expect(try content(ours) == content(theirs))
        #expect(UInt64(codes) == AnswerErrors(response, version: version).none)
    }

    private func content(_ payloads: [Payload]) throws -> [UInt8] {
        try payloads.flatMap { payload -> [UInt8] in
            switch payload {
            case .bytes(let bytes): bytes.array
            case .file(let part): try part.file.read(count: part.count, at: part.position).array
            }
        }
    }
}

@Suite("A leader keeps its last small append for its followers") struct UncommittedBatchesTests {
    private let lone: LonePartition

    init() throws {
        lone = try LonePartition()
        try lone.elect(1, epoch: 6, followers: [2])
    }

    private func append(_ value: String) throws {
        _ = try lone.partition.append(batch([value]), acks: 1, now: PosixClock().wall())
    }

    /// Without telling the leader of any progress.
    private func read(from offset: Int64) throws -> PartitionSlice {
        try lone.partition.read(
            by: FetchingFollower(id: BrokerID(2), brokerEpoch: .none), in: .none,
            from: Offset(offset), lastEpoch: .none, logStart: .zero, maxBytes: 1 << 20,
            minOneBatch: true, isNews: false)
    }

    @Test("with the bytes of the file, for a follower that lacks nothing else")
    func copy() throws {
        for value in ["x", "y"] { try append(value) }
        let last = try read(from: 1)
        let region = try #require(last.slice.region)
        #expect(try last.copy == region.file.read(count: region.count, at: region.position))
        #expect(try read(from: 0).copy == nil && read(from: 2).copy == nil)
    }

    @Test("until it is committed, a large one follows, or the leader epoch ends", arguments: 0..<3)
    func release(reason: Int) throws {
        try append("x")
        try #require(try read(from: 0).copy != nil)
        switch reason {
        case 0: try lone.fetch(by: 2, from: 1)
        case 1: try append(String(repeating: "y", count: 3000))
        default: try lone.elect(1, epoch: 7, followers: [2])
        }
        #expect(lone.partition.withState { $0.uncommitted == nil })
    }
}
