internal import ApusLogEngine
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// A produce request whose records are in their logs, and whose answer waits until they are on disk or
/// on the replicas in sync, as was asked for, or until the request's time is over.
///
/// States: *waiting* for some of its partitions, and *answered*. Inputs: the end of each wait, from
/// whichever thread, the deadline, and the end of the connection. The effect is the answer, once, on the
/// connection's loop. A partition that is not done at the deadline gets REQUEST_TIMED_OUT; its
/// records stay in the log. A batch that is still held then is never appended.
///
/// Waits that are open then are given up: the connection, which bounds the requests without an answer, no
/// longer counts this one.
final class ParkedProduce: Sendable {
    /// A partition that is waited for.
    struct Wait: Sendable {
        enum Kind: Sendable {
            case acknowledgement(AppendResult)
            /// Nothing was appended, for a reason that holds only if the leader epoch is not over.
            case confirmation(Refusal, LeaderEpoch)
            /// Nothing was appended yet, because the leader is about to hand over.
            case held(HeldWrite)
        }

        let place: ProduceProofs.Place
        let partition: Partition
        let kind: Kind

        /// As `Partition.whenAcknowledged`.
        func whenOver(
            while isWanted: (@Sendable () -> Bool)? = nil,
            _ done: @escaping @Sendable (Refusal?) -> Void
        ) {
            switch kind {
            case .acknowledgement(let appended):
                guard appended.isFlushDue || appended.awaitsReplicas else { return done(nil) }
                partition.whenAcknowledged(appended, while: isWanted, done)
            case .confirmation(let refusal, let epoch): partition.confirm(refusal, in: epoch, done)
            case .held(let write):
                let kept: @Sendable () -> HeldWrite? = { write }
                partition.appendAfterHold(kept) { result in
                    switch result {
                    case .success(let appended):
                        Wait(place: place, partition: partition, kind: .acknowledgement(appended))
                            .whenOver(while: isWanted, done)
                    case .failure(let refusal): done(refusal)
                    }
                }
            }
        }
    }

    private struct Waiting: Sendable {
        let call: Call<ProduceResponse>
        let response: FlatProduceResponse
        var failures: [ProduceAppend.Failure]
        /// nil for a partition that is done.
        var waits: [Wait?]
        /// Partitions that are not done yet.
        var open: Int
        var deadline: TimerToken?
        /// Held batches that have been appended since. `response` lacks their offsets.
        var released: [(place: ProduceProofs.Place, result: AppendResult)] = []
    }
    private let loop: any EventLoop
    private let view: CurrentView
    /// nil once it is answered: a partition may keep this object for longer.
    private let waiting: Guarded<Waiting?>

    /// - Parameter append: has run to its end.
    init(_ call: Call<ProduceResponse>, _ append: ProduceAppend, view: CurrentView) {
        loop = call.connection.loop
        self.view = view
        waiting = Guarded(
            Waiting(
                call: call, response: append.response, failures: append.failures,
                waits: append.waits, open: append.waits.count))
    }

    /// On the connection's loop, once.
    ///
    /// - Parameter waits: those of the append.
    func start(_ waits: [Wait], timeoutMilliseconds: Int64) {
        let end = loop.now.adding(milliseconds: max(timeoutMilliseconds, 0))
        let deadline = loop.schedule(at: end) { [self] in answer() }
        let started = waiting.withLock { waiting in
            waiting?.deadline = deadline
            return waiting?.call
        }
        guard let call = started else { return }
        for (number, wait) in waits.enumerated() { begin(wait, number) }
        if call.connection.isClosed { return answer() }
        let bytes = call.requestBytes + AbandonedRequests.overhead * waits.count
        call.connection.whenEnding(call.slot, .shortReply(keeping: bytes)) { [self] in
            answerIfClosed()
        }
    }

    private func begin(_ wait: Wait, _ number: Int) {
        let isWanted: @Sendable () -> Bool = { [self] in waiting.withLock { $0 != nil } }
        guard case .held = wait.kind else {
            return wait.whenOver(while: isWanted) { [self] in finish(number, $0) }
        }
        // The partition gets no reference to the records, so they are freed with the answer.
        let (place, partition) = (wait.place, wait.partition)
        let write: @Sendable () -> HeldWrite? = { [self] in heldWrite(number) }
        partition.appendAfterHold(write) { [self] result in
            switch result {
            case .success(let appended):
                waiting.withLock { $0?.released.append((place, appended)) }
                begin(
                    Wait(place: place, partition: partition, kind: .acknowledgement(appended)),
                    number)
            case .failure(let refusal):
                partition.meter?.count(.failedProduces)
                finish(number, refusal)
            }
        }
    }

    private func heldWrite(_ number: Int) -> HeldWrite? {
        waiting.withLock {
            if case .held(let write)? = $0?.waits[number]?.kind { write } else { nil }
        }
    }

    private func finish(_ number: Int, _ refusal: Refusal?) {
        let (wait, isLast) = waiting.withLock { waiting -> (Wait?, Bool) in
            guard let wait = waiting?.waits[number] else { return (nil, false) }
            waiting?.waits[number] = nil
            if let refusal { waiting?.failures.append(.init(place: wait.place, refusal: refusal)) }
            waiting?.open -= 1
            return (wait, waiting?.open == 0)
        }
        // A partition takes its own lock when it is released for the last time.
        withExtendedLifetime(wait) {}
        if isLast { loop.execute { [self] in answer() } }
    }

    private func answerIfClosed() {
        if waiting.withLock({ $0?.call.connection })?.isClosed == true { answer() }
    }

    /// On the loop. Does nothing the second time.
    private func answer() {
        guard var last = waiting.withLock({ $0.take() }) else { return }
        if let deadline = last.deadline { loop.cancel(deadline) }
        for case let wait? in last.waits {
            wait.partition.giveUpWait()
            last.failures.append(.init(place: wait.place, refusal: Self.late))
        }
        if last.call.connection.isClosed { return last.call.answerNothing() }
        if last.released.isEmpty {
            return last.call.answer(last.response, last.failures, knowing: view)
        }
        var response = last.response.decoded(with: last.failures)
        for (place, result) in last.released {
            response.responses[place.topic].partitionResponses[place.part].fill(result)
        }
        last.call.answer(response, knowing: view)
    }

    private static let late = Refusal(
        .requestTimedOut, "the request timed out before the records were replicated or flushed")
}
