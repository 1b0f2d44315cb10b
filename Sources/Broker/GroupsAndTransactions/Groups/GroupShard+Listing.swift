internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

extension GroupShard {
    /// The groups in any of the states and of any of the types; an empty filter lets all through.
    ///
    /// - Returns: in the order of their ids.
    package mutating func listGroups(
        _ request: ListGroupsRequest, _ call: ShardCall
    ) -> [GroupEffect] {
        var step = begin(at: call.now)
        let (states, types) = (request.statesFilter.exactSet, request.typesFilter.exactSet)
        var listed: [ListGroupsResponse.ListedGroup] = []
        for id in groups.names {
            guard let group = groups[id] else { continue }
            if !states.isEmpty && !states.contains(group.stateName.lowercased()) { continue }
            if !types.isEmpty && !types.contains(group.typeName) { continue }
            var shown = ListGroupsResponse.ListedGroup()
            shown.groupId = id
            shown.protocolType = group.protocolType
            shown.groupState = group.stateName
            shown.groupType = group.typeName
            listed.append(shown)
        }
        step.answer(call.ticket, .listed(listed))
        return step.effects
    }

    /// A classic group as it stands. One that is not known is "dead", and from version 6 that is an
    /// error (KIP-1043). A group that is not served has no API of its own here, so it is described
    /// too: tools do not reset or delete a group that they cannot describe.
    package mutating func describeGroup(_ id: String, _ call: ShardCall) -> [GroupEffect] {
        var step = begin(at: call.now)
        if let group = groups[id], !isServed(group) {
            var answer = DescribeGroupsResponse.DescribedGroup()
            (answer.groupId, answer.groupState) = (id, group.stateName)
            answer.protocolType = group.protocolType
            step.answer(call.ticket, .described(answer))
            return step.effects
        }
        guard case .classic(let group)? = groups[id] else {
            let isError = call.version >= 6
            var answer = DescribeGroupsResponse.DescribedGroup.refusal(
                isError ? .groupIdNotFound : .noError, group: id,
                message: isError ? "There is no classic group '\(id)'." : nil)
            answer.groupState = "Dead"
            step.answer(call.ticket, .described(answer))
            return step.effects
        }
        step.answer(call.ticket, .described(group.described()))
        return step.effects
    }

    private func isServed(_ group: CoordinatedGroup) -> Bool {
        switch group {
        case .unserved: false
        case .streams: SupportedFeatures.hasStreamsGroups(cluster) || !group.isEmpty
        case .classic, .consumer, .share: true
        }
    }
}

extension ListGroupsRequest {
    private static let states: Set<ExactString> = [
        "empty", "preparingrebalance", "completingrebalance", "stable", "assigning", "reconciling",
        "notready",
    ]
    private static let types: Set<ExactString> = [
        "classic", "consumer", "share", "streams", "unknown",
    ]

    /// With each state and type once, in small letters, as `listGroups` takes them. Of those that no group has
    /// one is left: it stands for all that match nothing.
    package var reduced: Self {
        func reduce(_ names: [String], to known: Set<ExactString>) -> [String] {
            let wanted = known.intersection(names.lazy.map { $0.lowercased().exact })
            return wanted.isEmpty ? Array(names.prefix(1)) : wanted.sortedTexts
        }
        var request = self
        request.statesFilter = reduce(statesFilter, to: Self.states)
        request.typesFilter = reduce(typesFilter, to: Self.types)
        return request
    }
}
