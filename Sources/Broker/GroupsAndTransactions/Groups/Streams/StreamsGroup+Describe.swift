internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

// MARK: For interactive queries

extension StreamsGroup {
    private typealias Partitions = [StreamsGroupHeartbeatResponse.TopicPartition]

    /// Adds the partitions of every endpoint, unless the member knows them.
    ///
    /// - Parameter next: the group after this heartbeat, apart from the member's own state.
    func addEndpoints(
        to response: inout StreamsGroupHeartbeatResponse, for member: StreamsMember,
        knowing known: Int32, haveChanged: Bool, _ next: StreamsGroupImage,
        _ context: StreamsContext
    ) {
        var epoch = endpointEpoch ?? Int32(context.random.next() >> 33)
        if haveChanged { epoch = Self.endpointEpoch(after: epoch) }
        response.endpointInformationEpoch = epoch
        if epoch == known { return }
        // The threads of an instance have one endpoint.
        var tasks: [StreamsProfile.Endpoint: Tasks] = [:]
        for other in next.members.values {
            guard let endpoint = other.profile.endpoint else { continue }
            let state = other.id.exact == member.id.exact ? member.state : other.state
            tasks[endpoint] = state.assigned.union(tasks[endpoint] ?? .none)
        }
        var inputs: [ExactString: [String]] = [:]
        for subtopology in next.topology?.value.subtopologies ?? [] where !tasks.isEmpty {
            inputs[subtopology.subtopologyId] = subtopology.inputs
        }
        func partitions(_ tasks: Tasks, _ role: TaskKind.Role) -> Partitions {
            tasks.topics.filter { $0.id.role == role }.flatMap { tasks -> Partitions in
                (inputs[tasks.id.subtopology] ?? []).messages { entry, topic in
                    let count = context.cluster.partitionCount(of: topic) ?? 0
                    entry.topic = topic
                    entry.partitions = tasks.partitions.prefix { $0.rawValue < count }.map(
                        \.rawValue)
                }
            }
        }
        let sorted = tasks.sorted { ($0.key.host, $0.key.port) < ($1.key.host, $1.key.port) }
        response.partitionsByUserEndpoint = sorted.messages { entry, own in
            (entry.userEndpoint.host, entry.userEndpoint.port) = (own.key.host.text, own.key.port)
            entry.activePartitions = partitions(own.value, .active)
            entry.standbyPartitions = partitions(own.value, .standby)
        }
    }
}

// MARK: For operators

extension StreamsGroup {
    private typealias Response = StreamsGroupDescribeResponse

    /// Internal topics have their partition counts once the topology is ready.
    func described(in cluster: MetadataImage) -> StreamsGroupDescribeResponse.DescribedGroup {
        var group = Response.DescribedGroup()
        (group.groupId, group.groupState) = (id, image.stateName)
        group.groupEpoch = image.epoch.rawValue
        group.assignmentEpoch = image.assignmentEpoch.rawValue
        group.topology = image.topology.map { described($0, plan(for: $0, in: cluster)) }
        group.members = image.members.values.map(described(_:))
        return group
    }

    private func described(_ topology: StreamsTopology, _ plan: TopologyPlan) -> Response.Topology {
        func describe(
            _ entry: inout Response.TopicInfo, _ topic: StreamsGroupTopologyValue.TopicInfo
        ) {
            (entry.name, entry.replicationFactor) = (topic.name, topic.replicationFactor)
            entry.partitions =
                plan.obstacle == nil ? plan.counts[topic.name] ?? 0 : topic.partitions
            entry.topicConfigs = topic.topicConfigs.messages {
                ($0.key, $0.value) = ($1.key, $1.value)
            }
        }
        let sorted = topology.value.subtopologies.sorted {
            $0.subtopologyId.exact < $1.subtopologyId.exact
        }
        var result = Response.Topology()
        result.epoch = topology.epoch
        result.subtopologies = sorted.messages { entry, subtopology in
            entry.subtopologyId = subtopology.subtopologyId
            entry.sourceTopics = subtopology.sourceTopics
            entry.repartitionSinkTopics = subtopology.repartitionSinkTopics
            entry.stateChangelogTopics = subtopology.stateChangelogTopics.messages(describe)
            entry.repartitionSourceTopics = subtopology.repartitionSourceTopics.messages(describe)
        }
        return result
    }

    private func described(_ member: StreamsMember) -> Response.Member {
        func assignment(_ tasks: Tasks) -> Response.Assignment {
            .with {
                ($0.activeTasks, $0.standbyTasks) = (tasks.lists(.active), tasks.lists(.standby))
                $0.warmupTasks = tasks.lists(.warmup)
            }
        }
        let profile = member.profile
        var entry = Response.Member()
        (entry.memberId, entry.memberEpoch) = (member.id, member.state.epoch.rawValue)
        (entry.instanceId, entry.rackId) = (profile.instanceID?.text, profile.rack?.text)
        (entry.clientId, entry.clientHost) = (profile.client.id, profile.client.host)
        (entry.topologyEpoch, entry.processId) = (profile.topologyEpoch, profile.process.text)
        entry.userEndpoint = profile.endpoint.map { endpoint in
            .with { ($0.host, $0.port) = (endpoint.host.text, endpoint.port) }
        }
        entry.clientTags = profile.sortedTags.messages {
            ($0.key, $0.value) = ($1.key.text, $1.value.text)
        }
        entry.assignment = assignment(member.state.assigned)
        entry.targetAssignment = assignment(image.target(of: member.id).partitions)
        return entry
    }
}
