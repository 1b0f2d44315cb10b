internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// ResendShareRecords, version 0, which only Apus has. It goes to the leader of the partition that it names, and
/// the group may have members.
///
/// - Kept records get their deliveries again, or are discarded. It is answered once that is stored.
/// - Of dead letters, one request sends the first ones again, as `LetterResend` describes. The client asks for the
///   rest, and remembers how far it has come.
struct ResendShareRecordsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0

    let shares: ShareLeader

    func handle(_ request: ResendShareRecordsRequest, _ call: Call<ResendShareRecordsResponse>) {
        let answer: @Sendable (Int64, Refusal?) -> Void = { count, refusal in
            var response = ResendShareRecordsResponse.error(refusal?.code ?? .noError)
            (response.count, response.errorMessage) = (count, refusal?.message)
            call.answer(response)
        }
        call.connection.loop.enter { [self] in
            do throws(Refusal) { try start(request, call, answer) } catch { answer(0, error) }
        }
    }

    private func start(
        _ request: ResendShareRecordsRequest, _ call: Call<ResendShareRecordsResponse>,
        _ answer: @escaping @Sendable (Int64, Refusal?) -> Void
    ) throws(Refusal) {
        let view = shares.view.now
        guard SupportedFeatures.hasShareGroups(view.image) else {
            throw Refusal(.unsupportedVersion, "share groups are off: share.version is 0")
        }
        let last = request.lastOffset < 0 ? .max : request.lastOffset
        guard let action = ResendAction(rawValue: request.action), request.firstOffset >= 0,
            request.firstOffset <= last, (1...Int(Int16.max)).contains(request.groupId.utf8.count)
        else { throw Refusal(.invalidRequest, "the action, the group or the offsets are invalid") }
        let partition = try view.partition(request.topic, request.partition)
        if action == .resendLetters {
            guard !InternalTopics.contains(request.topic) else {
                throw Refusal(.invalidTopicException, "\(request.topic) is an internal topic")
            }
            return LetterResend.run(request, from: partition, shares.context) { call.answer($0) }
        }
        let key = SharePartitionKey(
            group: request.groupId.exact, topic: view.image.topicIDs[request.topic] ?? .zero,
            partition: PartitionIndex(request.partition))
        let order = SharePartition.KeptOrder(
            offsets: request.firstOffset...last, discards: action == .discardKept, reply: answer)
        try shares.submit(order, to: key, on: call.connection.loop)
    }
}
