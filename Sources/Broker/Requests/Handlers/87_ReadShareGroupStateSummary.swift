internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// ReadShareGroupStateSummary, as `ShareStateHandler` has it, with an extension of Apus: a partition's leader
/// may ask instead which of its share partitions wait for dead letters.
struct ShareStateSummaryHandler: RequestHandler {
    static var versions: ClosedRange<Int16> { ReadShareGroupStateSummaryRequest.versions }

    let shards: ShareCoordinator
    let view: CurrentView

    static func isMetered(_: ReadShareGroupStateSummaryRequest, version _: Int16) -> Bool { false }

    func handle(
        _ request: ReadShareGroupStateSummaryRequest,
        _ call: Call<ReadShareGroupStateSummaryResponse>
    ) {
        guard request.pendingLettersOf >= 0 else {
            return ShareStateHandler<ReadShareGroupStateSummaryRequest>(shards: shards).handle(
                request, call)
        }
        shards.pendingLetters(ledBy: BrokerID(request.pendingLettersOf), in: view.now.image) {
            keys in
            var response = ReadShareGroupStateSummaryResponse()
            response.pendingLetters = keys.messages { entry, key in
                (entry.groupId, entry.topicId) = (key.group.text, key.topic)
                entry.partition = key.partition.rawValue
            }
            call.answer(response)
        }
    }
}
