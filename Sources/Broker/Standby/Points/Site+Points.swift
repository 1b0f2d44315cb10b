internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

extension Site {
    /// This cluster at one moment, for its standby: each transaction is committed in all of its partitions and offsets, or in none.
    ///
    /// The offsets and the ends are read while no commit is under way. That holds if no coordinator had one open before, and all
    /// have decided as many afterwards.
    func takePoint(of choice: StandbyChoice) async throws -> StandbyTaskResponse {
        // This also finds a broker that is away, before any commit waits for it.
        let before = try await readEnds(of: choice)
        let hold = Int64(truncatingIfNeeded: world.random.next())
        let held = try await ask(.holdCommits, number: hold)
        let read: Result<(offsets: StandbyTaskResponse, ends: StandbyTaskResponse), any Error>
        do {
            try require(held, covers: CoordinatorTopic.transactions)
            let offsets = try await ask(.readOffsets, about: choice)
            read = .success((offsets, try await readEnds(of: choice)))
        } catch {
            read = .failure(error)
        }
        let released = try await ask(.releaseCommits, number: hold)
        var (offsets, point) = try read.get()
        try require(offsets, covers: CoordinatorTopic.offsets)
        try require(released, covers: CoordinatorTopic.transactions)
        let isUnchanged = held.coordinators.elementsEqual(released.coordinators) {
            ($0.leaderEpoch, $0.commitCount) == ($1.leaderEpoch, $1.commitCount)
        }
        guard isUnchanged else { throw Obstacle("a transaction has committed meanwhile") }
        let earlier = before.logsByID
        for index in point.logs.indices {
            point.logs[index].startOffset = earlier[point.logs[index].id]?.startOffset ?? 0
        }
        point.groups = exchange(&offsets.groups, with: [])
        point.isFinal = point.isFinal && before.isFinal
        return point
    }

    /// Throws unless each partition has exactly one leader that responds.
    private func readEnds(of choice: StandbyChoice) async throws -> StandbyTaskResponse {
        let response = try await ask(.readEnds, about: choice)
        if let reason = response.errorMessage { throw Obstacle(reason) }
        let logs = response.logsByID
        for topic in image.topicsByName where choice.contains(topic.name) {
            for partition in topic.partitions
            where logs[TopicIDPartition(topic.id, partition.index)]?.leaderEpoch ?? -1
                < partition.leaderEpoch.rawValue
            {
                throw Obstacle(
                    "partition \(topic.name)-\(partition.index) has no leader that is ready")
            }
        }
        guard logs.count == response.logs.count else { throw Obstacle("a leader is changing") }
        return response
    }
}
