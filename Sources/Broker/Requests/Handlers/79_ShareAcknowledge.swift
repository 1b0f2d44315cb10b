internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// ShareAcknowledge, versions 1 and 2 (KIP-932). Version 2 adds renewal (KIP-1222).
///
/// - A partition's acknowledgements are applied together or not at all, and succeed once the share coordinator
///   has committed them.
/// - After COORDINATOR_NOT_AVAILABLE they stay in effect, and the leader keeps trying to store them. Kafka takes
///   them back, although the write may have been committed.
/// - Epoch -1 closes the session, and releases the member's other records.
struct ShareAcknowledgeHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 1...2
    static let elementsOnLoop = ShareFetchHandler.elementsOnLoop

    let shares: ShareLeader

    static func writtenTopic(_: ShareAcknowledgeRequest) -> String? { CoordinatorTopic.shareStates }

    func handle(_ request: ShareAcknowledgeRequest, _ call: Call<ShareAcknowledgeResponse>) {
        let parsed = Result { () throws(Refusal) in try ShareRequest(request) }
        call.connection.loop.enter { [self] in
            do throws(Refusal) {
                let parsed = try parsed.get()
                try shares.begin(parsed, call.head, from: call.connection, rules: call.rules) {
                    [group = parsed.member.group] _, results in
                    let view = shares.view.now
                    call.answer(
                        ShareAcknowledgeResponse(
                            results, lockDuration: view.shareSettings(of: group).lockDuration,
                            view.image, for: call.connection))
                }
            } catch {
                call.answer(ShareAcknowledgeResponse(error))
            }
        }
    }
}
