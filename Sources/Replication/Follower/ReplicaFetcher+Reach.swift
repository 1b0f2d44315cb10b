internal import ApusConnections
internal import ApusHealing
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// What a fetcher tells its `LeaderReach`, and what it does when its connection or its leader is silent.
extension ReplicaFetcher {
    func watchLeader() {
        reach.watch { [self] in
            !followed.isEmpty
        } isWaiting: { [self] in
            session.isStreaming || requestsInFlight > 0 || isRetryDue
        } idleFetch: { [self] in
            idleFetch()
        } recovered: { [self] in
            // The connection may take long to notice that the link is back.
            if !isReceiving { peers.close() }
        } leftBehind: { [self] in
            if !isReceiving { leaveToOthers() }
        }
    }

    /// A busy partition stays: its truncation must not run after another fetcher has appended in the same generation.
    private func leaveToOthers() {
        let copies = followed.keys.sorted().compactMap { followed[$0] }.filter { $0.phase != .busy }
            .map { Copy($0.partition, $0.generation) }
        if copies.isEmpty { return }
        world.log(
            .warn,
            "a connection to broker \(leader) is silent or cannot be made, so another copies its "
                + copies.count.counted("partition"))
        update(following: [], leaving: copies.map(\.partition.id))
        peers.close()
        if followed.isEmpty { reach.rest() }
        handOver(copies)
    }

    /// An empty Fetch that keeps the leader from taking this broker for silent, while it receives a large response or has
    /// nothing to ask for.
    ///
    /// It is nil while a commit may wait for an idle fetcher, because then its silence must show. A wait for a slow disk is
    /// not silence, because the broker judges that itself, beside its peers.
    private func idleFetch() -> FetchRequest? {
        if followed.isEmpty { return nil }
        var request = FetchRequest()
        sign(&request)
        request.sessionEpoch = -1
        request.isReceiving = peers.link(to: leader)?.hasReceivedPart(within: 1500) == true
        if request.isReceiving { return request }
        guard requestsInFlight == 0, !session.isStreaming else { return nil }
        let (image, isSlow) = (view.now.image, view.liveness.verdict.work.hasWaitedLately)
        let isExcused = followed.keys.allSatisfy {
            isSlow && followed[$0]?.phase == .busy
                || image.partition($0)?.isr.contains(own.id) != true
        }
        return isExcused ? request : nil
    }
}
