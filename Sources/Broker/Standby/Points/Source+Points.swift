internal import ApusClient
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

extension Source {
    /// Groups whose offsets are asked for at once.
    private static let groupLimit = 64

    func takePoint() async throws -> (point: SourcePoint, kind: SourceKind) {
        var point = SourcePoint(time: site.world.clock.wall())
        guard let response = try await ask(.takePoint) else {
            try await assemble(&point)
            return (point, .kafka)
        }
        let taken = try StandbyTaskResponse(response.point, version: 0)
        (point.logs, point.groups, point.isFinal) = (
            taken.logsByID, taken.groupValues, taken.isFinal
        )
        return (point, .apus)
    }

    /// Kafka cannot hold its commits. A transactional id that has changed meanwhile may be committed in only some partitions.
    private func assemble(_ point: inout SourcePoint) async throws {
        let (admin, topics) = (try await admin(), try await topics())
        let ids = Dictionary(topics.map { ($0.name.exact, $0.id) }) { first, _ in first }
        let partitions = topics.flatMap(\.partitionIDs)
        func offsets(at query: OffsetQuery) async throws -> [TopicIDPartition: Offset] {
            var found: [TopicIDPartition: Offset] = [:]
            for (id, outcome) in try await admin.offsets(of: partitions, at: query) {
                found[TopicIDPartition(ids[id.topic] ?? .zero, id.partition)] = try outcome.get()
            }
            guard found.count == partitions.count else {
                throw Obstacle("a partition has no offsets")
            }
            return found
        }
        let starts = try await offsets(at: .earliest)
        let groups = try await groups(of: admin).filter { !$0.isShareGroup }
        let before = try await Self.transactions(of: admin)
        point.groups = try await Self.positions(of: groups, in: ids, admin)
        let (stable, ends) = (try await offsets(at: .latestStable), try await offsets(at: .latest))
        let later = try await Self.transactions(of: admin)
        try await requireCoordinators()
        point.doubtful =
            Set(before.keys).union(later.keys).filter { id in
                guard let known = before[id], let after = later[id],
                    !after.state.hasPrefix("Prepare")
                else { return true }
                return (known.producer, known.epoch, known.start, known.state)
                    != (after.producer, after.epoch, after.start, after.state)
            }.sortedTexts
        if !point.doubtful.isEmpty { point.laterEnds = try await offsets(at: .latest) }
        for topic in topics {
            for partition in topic.partitions {
                let id = TopicIDPartition(topic.id, partition.index)
                var log = StandbyTaskResponse.Log()
                (log.leaderEpoch, log.startOffset) = (
                    partition.leaderEpoch.rawValue, starts[id]?.rawValue ?? 0
                )
                (log.stableOffset, log.endOffset) = (
                    stable[id]?.rawValue ?? 0, ends[id]?.rawValue ?? 0
                )
                point.logs[id] = log
            }
        }
    }

    /// A listing leaves out the transactional ids that have no coordinator.
    private func requireCoordinators() async throws {
        let name = CoordinatorTopic.transactions
        let partitions = try await cluster().describe(topics: [name]).topics.flatMap(\.partitions)
        if partitions.allSatisfy({ $0.leader != nil }) { return }
        throw Obstacle("a partition of \(name) has no leader")
    }

    /// The start offsets of the share groups, with their progress.
    func sharePositions() async throws -> GroupValues {
        let admin = try await admin()
        let groups = try await groups(of: admin).filter(\.isShareGroup)
        if groups.isEmpty { return [:] }
        let ids = Dictionary(try await topics().map { ($0.name.exact, $0.id) }) { first, _ in first
        }
        return try await Self.positions(of: groups, in: ids, admin)
    }

    /// A listing leaves out the groups whose coordinator is moving, and those that are hidden. So those that were copied before
    /// are asked for too, or they would be taken for deleted.
    private func groups(of admin: Admin) async throws
        -> [GroupName]
    {
        let listing = try await admin.listGroups()
        if let failure = listing.failures.first { throw failure }
        let listed = listing.groups.map {
            GroupName(id: $0.id.exact, isShareGroup: $0.isShareGroup)
        }
        return Set(listed + site.image.standbyNotes.compactMap(\.group?.name)).sorted()
    }

    private static func transactions(of admin: Admin) async throws -> [ExactString:
        TransactionDescription]
    {
        let (listed, failures) = try await admin.listTransactions()
        if let failure = failures.first { throw failure }
        if listed.isEmpty { return [:] }
        return try await admin.describe(transactions: listed.map(\.id)).compactMapValues {
            outcome in
            if case .failure(let error) = outcome, error.isMissing { return nil }
            return try outcome.get()
        }
    }

    private static func positions(
        of groups: [GroupName], in topics: [ExactString: TopicID], _ admin: Admin
    ) async throws -> GroupValues {
        var values = GroupValues()
        for start in stride(from: 0, to: groups.count, by: groupLimit) {
            try await withThrowingTaskGroup(
                of: (GroupName, [TopicPartition: CommittedOffset]).self
            ) {
                tasks in
                for group in groups[start...].prefix(groupLimit) {
                    tasks.addTask {
                        let id = group.id.text
                        do {
                            guard group.isShareGroup else {
                                return (group, try await admin.committedOffsets(of: id))
                            }
                            let all = try await admin.sharePartitions(of: id, withProgress: true)
                            return (group, all.filter { $0.value.offset >= .zero })
                        } catch let error as ClientError where error.isMissing {
                            return (group, [:])
                        }
                    }
                }
                for try await (group, offsets) in tasks {
                    for (partition, committed) in offsets {
                        guard let topic = topics[partition.topic] else { continue }
                        let position = GroupPosition(
                            group: group,
                            partition: TopicIDPartition(topic, partition.partition))
                        values[position] = GroupValue(
                            offset: committed.offset, metadata: committed.metadata.exact,
                            progress: committed.progress)
                    }
                }
            }
        }
        return values
    }
}
