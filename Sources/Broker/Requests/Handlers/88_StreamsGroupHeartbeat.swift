internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// StreamsGroupHeartbeat, version 0 (KIP-1071): joins a streams group, stays in it, takes up and gives up
/// tasks, and leaves. Answered when what it changed is committed.
///
/// Missing internal topics are created in the client's name, if it may create all of them. The response does
/// not wait for that: its status says what is missing, and why an earlier attempt failed.
///
/// Not done, as in Kafka 4.3: static members, warm-up tasks, source patterns, and updates of a topology.
struct StreamsGroupHeartbeatHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0

    let groups: GroupCoordinator
    let topics: StreamsTopicCreation
    let view: CurrentView

    func handle(
        _ request: StreamsGroupHeartbeatRequest, _ call: Call<StreamsGroupHeartbeatResponse>
    ) {
        guard SupportedFeatures.hasStreamsGroups(view.now.image) else {
            return call.answer(.refusal(.streamsGroupsDisabled))
        }
        let call = call.countingRebalance(if: request.memberEpoch == 0)
        let client = call.client
        let access = call.rules.access?.access(of: client)
        groups.submit(request.groupId, for: call) {
            $0.streamsGroupHeartbeat(request, $1)
        } isLong: {
            $0.mayTakeLong(request)
        } answer: { (result: Result<StreamsHeartbeatAnswer, Refusal>) in
            var answer = result.orElse { StreamsHeartbeatAnswer(response: .refusal($0)) }
            if answer.missingTopics.isEmpty { return call.answer(answer.response) }
            let denied = access?.topicsNotToCreate(answer.missingTopics.map(\.name)) ?? []
            if denied.isEmpty {
                let failures = topics.create(
                    answer.missingTopics, for: client, retryMilliseconds: answer.retryMilliseconds)
                answer.explainMissingTopics("Could not create", failures)
            } else {
                answer.explainMissingTopics("The client is not authorized to create", denied)
            }
            call.answer(answer.response)
        }
    }
}

extension Refusal {
    static let streamsGroupsDisabled = Refusal(
        .unsupportedVersion,
        "Streams groups are off. Enable them with 'apus feature upgrade streams.version=1'.")
}
