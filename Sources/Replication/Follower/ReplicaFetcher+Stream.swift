internal import ApusConnections
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// A session whose leader sends records without waiting for requests. docs/internals/streaming.md has the protocol.
///
/// Invariants:
/// - Records are appended only if the leader has read them from this log's end.
/// - A request confirms only what is written, and with `acknowledge.after.flush` only what is on disk.
/// - After anything but a plain append the partition starts over, and what is on its way is dropped.
/// - Without responses only news is sent, so a link that is cut in one direction shows as silence.
extension ReplicaFetcher {
    /// What a partition has taken from the stream since it last started over.
    final class Received {
        var position: Position
        var isFlushing = false

        init(upTo position: Position) { self.position = position }
    }

    // MARK: The stream

    func startStream(on link: PeerLink) {
        link.startStream(
            scope.whileOpen { [self] result in
                guard session.isStreaming else { return }
                guard case .success(let response) = result else {
                    session.reset()
                    return retryLink()
                }
                handleStreamed(response)
            })
        startTurns()
        lastStreamed = nil
        linkCheck.cancel()
        expectResponse(within: Self.requestMilliseconds)
    }

    /// A cable that was cut gives no error, so the connection is closed if not even a heartbeat comes.
    func expectResponse(within milliseconds: Int64) {
        let deadline = now.adding(milliseconds: milliseconds)
        linkCheck.set(noLaterThan: deadline) { [self, count = responseCount] in
            guard session.isStreaming else { return }
            if responseCount == count {
                return isReceiving ? expectResponse(within: Self.delays.upperBound) : peers.close()
            }
            let silence = now.milliseconds(since: lastStreamed ?? now)
            expectResponse(within: max(Self.requestMilliseconds - silence, 1))
        }
    }

    /// Sends a request once the loop has handled all that arrived in this turn.
    func postSoon() {
        if exchange(&isPostQueued, with: true) { return }
        LoopBound(self, alreadyOn: scope.loop).execute { $0.post() }
    }

    private func post() {
        isPostQueued = false
        guard scope.isOpen, session.isStreaming, session.hasNews || session.owesReceipt else {
            return
        }
        guard let link = currentLink(), session.isStreaming else { return retryLink() }
        if let next = nextRequest() { link.post(next.request) }
    }

    private func handleStreamed(_ response: FetchResponse) {
        guard let number = session.streamed(response) else { return }
        responseCount += 1
        lastStreamed = now
        // Records also arrive while no request gets through.
        if exchange(&lastApplied, with: number) != number {
            reach.noteResponse(isRefusal: response.errorCode != 0)
        }
        guard accepts(response, inOpenSession: true) else { return retryLink() }
        var awaitsFlush = false
        forEachCurrent(in: response, to: number) { data, one, told in
            guard take(data, one, at: one.received?.position ?? told) else {
                one.received = nil
                return session.note(one.id)
            }
            if one.mustFlush { awaitsFlush = true }
        }
        // The confirmation after the flush serves as the receipt.
        if awaitsFlush, !session.hasNews {
            return fetchSoon(at: now.adding(milliseconds: Self.flushWaitMilliseconds))
        }
        fetchSoon()
    }

    // MARK: One partition

    /// Returns false if the partition has to start over.
    private func take(_ data: FetchResponse.PartitionData, _ one: Followed, at position: Position)
        -> Bool
    {
        guard data.errorCode == 0, data.divergingEpoch.epoch < 0 else {
            // Otherwise it may be about a position that the log has passed.
            if one.received == nil { handle(data, one, position) }
            return false
        }
        guard Offset(data.streamOffset) == position.end else { return false }
        handle(data, one, position)
        guard let new = flowingPosition(of: one) else { return false }
        storeStartIfDue(new, of: one.id)
        // A throttled replica stays at its first records, so that nothing is sent ahead of its rate.
        if data.records?.count ?? 0 > 0, new.end == position.end || one.partition.isThrottledCopy {
            return false
        }
        if new == position { return true }
        let received = one.received ?? Received(upTo: new)
        (received.position, one.received) = (new, received)
        if one.mustFlush {
            confirmWhenFlushed(one, received)
        } else {
            session.confirm(one.id, at: new)
        }
        return true
    }

    /// nil if the partition cannot simply take the next records.
    private func flowingPosition(of one: Followed) -> Position? {
        guard one.phase == .fetching else { return nil }
        switch try? one.partition.fetchReadiness(in: one.generation) {
        case .ready(let position): return position
        case .mayInstall(let position) where one.hasTriedInstall: return position
        default: return nil
        }
    }

    /// Records that arrive during the flush are appended, and wait for the next one.
    private func confirmWhenFlushed(_ one: Followed, _ received: Received) {
        if exchange(&received.isFlushing, with: true) { return }
        let flushed = received.position
        one.partition.whenFlushed(
            one.scope.callback { [self] error in
                received.isFlushing = false
                guard one.received === received, one.phase == .fetching else { return }
                guard error == nil, flowingPosition(of: one)?.end == received.position.end else {
                    one.received = nil
                    return resume(one, after: error)
                }
                session.confirm(one.id, at: flushed)
                one.mustFlush = received.position != flushed
                if one.mustFlush { confirmWhenFlushed(one, received) }
                fetchSoon()
            })
    }
}
