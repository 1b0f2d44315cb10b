internal import ApusGroupsAndTransactions
internal import ApusPrimitives
internal import ApusWireProtocol

/// The share coordinator's APIs (KIP-932), which only brokers send: InitializeShareGroupState (83),
/// ReadShareGroupState (84), WriteShareGroupState (85), DeleteShareGroupState (86) and
/// ReadShareGroupStateSummary (87). Version 1 of 85 and 87 has the count of finished records (KIP-1226).
///
/// Each partition goes to its own shard, and the response waits for all of them. If a request names a
/// partition again, the repeat is refused where it could ask for another change, and passed over otherwise.
struct ShareStateHandler<Request: ShareStateRequest & GuardedRequest>: RequestHandler {
    static var versions: ClosedRange<Int16> { Request.versions }

    let shards: ShareCoordinator

    static func isMetered(_: Request, version _: Int16) -> Bool { false }

    func handle(_ request: Request, _ call: Call<Request.Response>) {
        var named = NamedOnce<SharePartitionKey>()
        let isChange = [.initializeShareGroupState, .writeShareGroupState].contains(Request.apiKey)
        let parts = request.parts.map { (key: $0, part: $1, isRepeat: !named.insert($0)) }
            .filter { isChange || !$0.isRepeat }
        let gathered = Gathered<(SharePartitionKey, ShareStateOutcome)>(parts.count) {
            call.answer(Request.Response($0))
        }
        for (index, (key, part, isRepeat)) in parts.enumerated() {
            do throws(Refusal) {
                if isRepeat { throw Refusal(.invalidRequest, "the partition is named twice") }
                shards.submit(try part.operation(), on: key, for: call.connection) {
                    gathered.put((key, $0), at: index)
                }
            } catch {
                gathered.put((key, .failure(error)), at: index)
            }
        }
    }
}
