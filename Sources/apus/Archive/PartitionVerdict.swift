internal import ApusClient
internal import ApusPrimitives
internal import ApusWireProtocol

/// What the replicas of a partition have found in its archive, and have repaired.
struct PartitionVerdict {
    typealias Loss = VerifyArchiveResponse.Loss

    private static let everything: Range<Int64> = 0..<Int64.max

    let id: TopicPartition
    private(set) var objectCount: Int64 = 0
    private(set) var downloadedBytes: Int64 = 0
    private(set) var repaired: [Loss] = []
    private(set) var lost: [Loss] = []
    /// What may have kept a replica from repairing a loss. A sentence each.
    private(set) var obstacles: [String] = []
    private let leader: BrokerID
    /// The replica whose log begins lowest, which can save the most of a lost piece.
    private var longest: (broker: BrokerID, start: Int64)

    /// Has the leader check the archive. If that cannot repair it, every follower gets its turn.
    init(
        of partition: ClusterMetadata.Partition, in topic: String, isQuick: Bool,
        _ session: ClusterSession
    ) async throws {
        id = TopicPartition(topic: topic, partition: partition.index)
        guard let leader = partition.leader else {
            throw ClientError.invalid("\(id) has no leader, so its archive cannot be verified")
        }
        (self.leader, longest) = (leader, (leader, .max))
        try await askLeader(isQuick ? 0..<0 : Self.everything, session)
        for follower in partition.replicas where follower != leader && !lost.isEmpty {
            do {
                for range in lostRanges { _ = try await ask(follower, .verify, range, session) }
            } catch {
                let reason = (error as? ClientError)?.sentence ?? "\(error)"
                obstacles.append("broker \(follower) may have a copy, but: \(reason)")
            }
            try await askLeader(0..<0, session)
        }
    }

    /// Gives up what is lost. The range of each loss is read again first.
    mutating func skipLost(_ session: ClusterSession) async throws {
        for range in lostRanges { _ = try await ask(longest.broker, .skipLost, range, session) }
        try await askLeader(0..<0, session)
    }

    /// Neighbours are joined.
    private var lostRanges: [Range<Int64>] {
        var ranges: [Range<Int64>] = []
        for loss in lost {
            let isJoined = ranges.last?.upperBound == loss.startOffset
            let start = isJoined ? ranges.removeLast().lowerBound : loss.startOffset
            ranges.append(start..<max(start, loss.endOffset))
        }
        return ranges
    }

    private mutating func askLeader(_ range: Range<Int64>, _ session: ClusterSession) async throws {
        var response = try await ask(leader, .verify, range, session)
        // The leader's metadata may not show a follower's repair yet.
        for _ in 0..<10 where response.losses.contains(where: isRepaired) {
            guard await session.pauseForRetry() else { break }
            response = try await ask(leader, .verify, 0..<0, session)
        }
        objectCount = response.objectCount
        lost = response.losses.filter { !$0.isRepaired }
    }

    private func isRepaired(_ loss: Loss) -> Bool {
        !loss.isRepaired && repaired.contains { $0.text.exact == loss.text.exact }
    }

    private mutating func ask(
        _ broker: BrokerID, _ action: VerifyAction, _ range: Range<Int64>,
        _ session: ClusterSession
    ) async throws -> VerifyArchiveResponse {
        var request = VerifyArchiveRequest()
        (request.topic, request.partitionIndex) = (id.topic, id.partition.rawValue)
        (request.startOffset, request.endOffset) = (range.lowerBound, range.upperBound)
        let response = try await session.run(action, request, at: broker)
        downloadedBytes &+= response.downloadedBytes
        repaired += response.losses.filter(\.isRepaired)
        if response.localStartOffset < longest.start {
            longest = (broker, response.localStartOffset)
        }
        if let reason = response.repairProblem {
            let sentence = "broker \(broker) cannot repair it now: \(reason)"
            if !obstacles.contains(sentence) { obstacles.append(sentence) }
        }
        return response
    }

    func write(_ session: ClusterSession) {
        let output = session.output
        guard session.usesJSON else {
            for loss in repaired { output.write(line: "\(id): repaired: \(loss.text)") }
            for loss in lost { output.write(line: "\(id): lost: \(loss.text)", .red) }
            for one in obstacles where !lost.isEmpty { output.write(line: "\(id): \(one)", .red) }
            return output.flush()
        }
        var object = JSONObject(output)
        object.add("topic", id.topic)
        object.add("partition", Int64(id.partition.rawValue))
        object.add("objects", objectCount)
        object.add("downloadedBytes", downloadedBytes)
        object.add("repaired", each: repaired) { Self.write($0, to: output) }
        object.add("lost", each: lost) { Self.write($0, to: output) }
        object.add("problems", each: lost.isEmpty ? [] : obstacles) { output.writeJSON($0) }
        object.end()
    }

    private static func write(_ loss: Loss, to output: Output) {
        var entry = JSONObject(output)
        entry.add("key", loss.key)
        entry.add("startOffset", loss.startOffset)
        entry.add("endOffset", loss.endOffset)
        entry.add("text", loss.text)
        entry.end(line: false)
    }
}

extension ClusterSession {
    /// Waits for the broker's result. `--timeout` applies to each request.
    func run(_ action: VerifyAction, _ request: VerifyArchiveRequest, at broker: BrokerID)
        async throws -> VerifyArchiveResponse
    {
        var request = request
        (request.action, request.run) = (action.rawValue, .random(PosixRandom()))
        while true {
            restartTimeout()
            if let response = try await admin.verifyArchive(request, at: broker) { return response }
        }
    }
}
