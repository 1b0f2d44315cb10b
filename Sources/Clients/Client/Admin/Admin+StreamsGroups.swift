internal import ApusPrimitives
internal import ApusWireProtocol

extension Admin {
    /// A streams group in the terms of other groups: a member reads the inputs of its active tasks.
    func outcome(
        of group: StreamsGroupDescribeResponse.DescribedGroup, _ coordinator: BrokerID,
        by deadline: MonotonicTime
    ) async throws -> Outcome<GroupDescription> {
        if let error = ClientError(
            group: group.groupId, group.errorCode, reason: group.errorMessage)
        {
            return .failure(error)
        }
        var inputs: [ExactString: [String]] = [:]
        for part in group.topology?.subtopologies ?? [] {
            inputs[part.subtopologyId] =
                part.sourceTopics + part.repartitionSourceTopics.map(\.name)
        }
        // An input may have fewer partitions than its subtopology has tasks.
        var counts: [ExactString: Int] = [:]
        let shared = inputs.values.filter { $0.count > 1 }.joined().exactSet.sortedTexts
        if !shared.isEmpty, !group.members.isEmpty {
            for topic in try await cluster.metadata(of: shared, by: deadline).topics {
                counts[topic.name ?? ""] = topic.partitions.count
            }
        }
        func names(_ lists: [StreamsGroupDescribeResponse.TaskIds]) -> [String] {
            lists.flatMap { list in list.partitions.sorted().map { "\(list.subtopologyId)_\($0)" } }
        }
        let members = group.members.map { member in
            var partitions: [TopicPartition] = []
            for tasks in member.assignment.activeTasks {
                for topic in inputs[tasks.subtopologyId] ?? [] {
                    partitions += tasks.partitions.filter { $0 < counts[topic] ?? .max }
                        .map { TopicPartition(topic, $0) }
                }
            }
            return GroupMember(
                id: member.memberId, instanceID: member.instanceId, clientID: member.clientId,
                host: member.clientHost, assignment: partitions.sorted(),
                tasks: StreamsTasks(
                    process: member.processId, active: names(member.assignment.activeTasks),
                    standby: names(member.assignment.standbyTasks)))
        }
        // Version 0 does not name the assignor, because there is only one.
        return .success(
            GroupDescription(
                id: group.groupId, kind: .streams, state: group.groupState, assignor: "sticky",
                epoch: group.groupEpoch, coordinator: coordinator,
                members: members.sorted { $0.id.exact < $1.id.exact }))
    }
}
