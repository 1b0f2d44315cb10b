internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// ShareFetch, versions 1 and 2 (KIP-932). Version 2 adds `record_limit` (KIP-1206) and renewal (KIP-1222).
///
/// - Acknowledgements are stored first, as by ShareAcknowledge. Then records are acquired.
/// - Long poll. It is answered
///   - when records have been acquired, which waits for `MinBytes`,
///   - when a partition has a new error, or all have errors,
///   - after `MaxWaitMs`, when the session ends or fetches again, when the client sends no more, or when the
///     broker stops.
/// - Records leave as pieces of segment files, checked as for Fetch. A partition gives at most 1 MiB, or one batch.
///   Batches that are not neighbours in the log, as with retries, are copied together.
/// - Records that have failed often come without any others, also of other partitions.
/// - Any fetch chooses the start offsets that are still open, even if it has no room for records.
/// - The leader archives control batches and the gaps between batches itself.
/// - Records that are not due, wait for a retry or are kept, are not acquired, even if their batch is sent.
/// - A client that is over its fetch quota is answered at once, and acquires nothing.
/// - A partition without share state gets UNKNOWN_TOPIC_OR_PARTITION. While the share coordinator cannot be
///   reached, a partition has no records and no error.
struct ShareFetchHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 1...2
    /// A request may have one acknowledge type for each record in flight.
    static let elementsOnLoop = 20_000

    let shares: ShareLeader
    let longPolls: LongPolls
    /// `fetch.max.bytes`
    let maxBytes: Int

    static func writtenTopic(_: ShareFetchRequest) -> String? { CoordinatorTopic.shareStates }

    func handle(_ request: ShareFetchRequest, _ call: Call<ShareFetchResponse>) {
        let loop = call.connection.loop
        let parsed = Result { () throws(Refusal) in try ShareRequest(request) }
        loop.enter { [self] in
            let deadline = loop.now.adding(milliseconds: Int64(max(request.maxWaitMs, 0)))
            do throws(Refusal) {
                let parsed = try parsed.get()
                try shares.begin(parsed, call.head, from: call.connection, rules: call.rules) {
                    [group = parsed.member.group] change, acknowledged in
                    fetch(request, call, in: change, until: deadline) { fetched in
                        if request.maxWaitMs < ClientCounts.patientMilliseconds,
                            request.maxRecords > 0, fetched.allSatisfy({ $0.batches == nil })
                        {
                            call.count(ClientCounts(emptyFetches: 1))
                        }
                        let view = shares.view.now
                        call.answer(
                            ShareFetchResponse(
                                acknowledged + fetched,
                                lockDuration: view.shareSettings(of: group).lockDuration,
                                view.image,
                                for: call.connection))
                    }
                }
            } catch {
                refuse(call, error, notBefore: deadline)
            }
        }
    }

    private func fetch(
        _ request: ShareFetchRequest, _ call: Call<ShareFetchResponse>,
        in change: ShareSessionTable.Change, until deadline: MonotonicTime,
        respond: @escaping @Sendable ([ShareResult]) -> Void
    ) {
        let mostBytes = min(Int(request.maxBytes), maxBytes, call.usage?.fetchAllowance ?? .max)
        guard let session = change.session, session.isOpen, !call.connection.isClosed else {
            return respond([])
        }
        let sources = shares.sources(of: change.partitions, for: call)
        guard mostBytes > 0, request.maxRecords > 0 else {
            for source in sources { (try? source.driver.get())?.load() }
            return respond([])
        }
        let reading = ShareReading(
            sources: sources,
            demand: ShareDemand(
                member: session.member.id, maximumRecords: Int(request.maxRecords),
                isExact: request.shareAcquireMode == 1, batchSize: Int(request.batchSize)),
            maxBytes: mostBytes, minBytes: min(Int(request.minBytes), mostBytes))
        let loop = call.connection.loop
        let isOverdue = deadline <= loop.now
        let results = reading.read(acquiring: isOverdue || reading.hasMinBytes)
        if isOverdue || reading.isEnough(results) { return respond(reading.report(results)) }
        ParkedShareFetch(reading, in: session, longPolls: longPolls, on: loop, respond: respond)
            .park(call, until: deadline)
    }

    /// A client that finds no room for its session asks again at once, so that error waits as a fetch would.
    private func refuse(
        _ call: Call<ShareFetchResponse>, _ refusal: Refusal, notBefore deadline: MonotonicTime
    ) {
        guard refusal.code == .shareSessionLimitReached, !call.connection.isClosed else {
            return call.answer(ShareFetchResponse(refusal))
        }
        ParkedShareFetch(.nothing, in: nil, longPolls: longPolls, on: call.connection.loop) { _ in
            call.answer(ShareFetchResponse(refusal))
        }.park(call, until: deadline)
    }
}
