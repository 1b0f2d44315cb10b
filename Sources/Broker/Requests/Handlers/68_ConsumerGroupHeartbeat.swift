internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// ConsumerGroupHeartbeat, versions 0 and 1 (KIP-848): joins a group of the new protocol, stays in
/// it, takes up and gives up partitions, and leaves. From 1 on a member names itself (KIP-1082) and
/// may subscribe by a regular expression. Answered when what it changed is committed. Refused where the
/// cluster's `group.version` is 0.
///
/// An answer that gives the member something to do is held back for a moment. librdkafka has a
/// race: after quick calls of `subscribe()` and `unsubscribe()` it may join with a request that
/// lacks what a first one must have, and takes INVALID_REQUEST for fatal. The sooner answers come,
/// the more often: 90 of 94 consumers died at answers within microseconds, 2 of 21 with Kafka,
/// which takes milliseconds. The interop case "subscribe and unsubscribe in quick succession" keeps
/// watch.
struct ConsumerGroupHeartbeatHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...1
    private static let delayMilliseconds: Int64 = 3

    let groups: GroupCoordinator
    let view: CurrentView

    func handle(
        _ request: ConsumerGroupHeartbeatRequest, _ call: Call<ConsumerGroupHeartbeatResponse>
    ) {
        guard SupportedFeatures.hasConsumerGroups(view.now.image) else {
            return call.answer(
                .refusal(Refusal(.unsupportedVersion, "The cluster's group.version is 0.")))
        }
        let epoch = request.memberEpoch
        let call = call.countingRebalance(
            if: epoch == 0 || epoch > 0 && request.subscribedTopicNames != nil)
        let access = call.rules.access?.access(of: call.client)
        groups.submit(request.groupId, for: call) {
            $0.consumerGroupHeartbeat(request, $1, access: access)
        } isLong: {
            $0.mayTakeLong(request)
        } answer: { (result: Result<ConsumerGroupHeartbeatResponse, Refusal>) in
            let response = result.orElse { .refusal($0) }
            let isSteady =
                response.errorCode == 0 && response.assignment == nil
                && epoch > 0 && response.memberEpoch == epoch
            if isSteady { return call.answer(response) }
            let loop = call.connection.loop
            loop.execute {
                let time = loop.now.adding(milliseconds: Self.delayMilliseconds)
                _ = loop.schedule(at: time) { call.answer(response) }
            }
        }
    }
}
