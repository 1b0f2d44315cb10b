internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol
internal import LogCore

/// A produce request whose records are in their logs, and whose answer waits until they are on disk or
/// on the replicas in sync, as was asked for, or until the request's time is over.
///
/// States: *waiting* for some of its partitions, and *answered*. Inputs: the end of each wait, from
/// whichever thread, the deadline, and the end of the connection. The effect is the answer, once, on the
/// connection's loop. A partition that is not done at the deadline gets REQUEST_TIMED_OUT; its
/// records stay in the log.
///
/// Waits that are open then are given up: the connection, which bounds the requests without an answer, no
/// longer counts this one.
final class ParkedProduce: Sendable {
    /// A partition that is waited for.
    struct Wait: Sendable {
        /// Its place in the response.
        let topic: Int
        let part: Int
        let partition: Partition
        let appended: AppendResult
        /// What is said of it then.
        let answer: ProduceResponse.PartitionProduceResponse
    }

    private struct Waiting: Sendable {
        let call: Call<ProduceResponse>
        let waits: [Wait]
        /// What would be said now.
        var response: ProduceResponse
        /// Partitions that are not done yet.
        var open: Int
        var deadline: TimerToken?
    }
    private let loop: any EventLoop
    private let view: CurrentView
    /// nil once it is answered: a partition may keep this object for longer.
    private let waiting: Guarded<Waiting?>

    /// - Parameter response: complete but for the partitions of `waits`.
    init(
        _ call: Call<ProduceResponse>, response: ProduceResponse, waits: [Wait], view: CurrentView
    ) {
        loop = call.connection.loop
        self.view = view
        var response = response
        let late = Refusal(
            .requestTimedOut, "the request timed out before the records were replicated or flushed")
        for wait in waits {
            response.responses[wait.topic].partitionResponses[wait.part].fill(late)
        }
        waiting = Guarded(Waiting(call: call, waits: waits, response: response, open: waits.count))
    }

    /// On the connection's loop, once.
    func start(timeoutMilliseconds: Int64) {
        let end = loop.now.adding(milliseconds: max(timeoutMilliseconds, 0))
        let deadline = loop.schedule(at: end) { [self] in answer() }
        let started = waiting.withLock { waiting in
            waiting?.deadline = deadline
            return waiting.map { ($0.call, $0.waits) }
        }
        guard let (call, waits) = started else { return }
        let isWanted: @Sendable () -> Bool = { [self] in waiting.withLock { $0 != nil } }
        for wait in waits {
            wait.partition.whenAcknowledged(wait.appended, while: isWanted) { [self] in
                finish(wait, $0)
            }
        }
        if call.connection.isClosed { return answer() }
        let bytes = call.requestBytes + AbandonedRequests.overhead * waits.count
        call.connection.whenEnding(call.slot, .keeping(bytes: bytes)) { [self] in answerIfClosed() }
    }

    private func finish(_ wait: Wait, _ refusal: Refusal?) {
        var part = wait.answer
        if let refusal { part.fill(refusal) }
        let isLast = waiting.withLock { waiting in
            waiting?.response.responses[wait.topic].partitionResponses[wait.part] = part
            waiting?.open -= 1
            return waiting?.open == 0
        }
        if isLast { loop.execute { [self] in answer() } }
    }

    private func answerIfClosed() {
        if waiting.withLock({ $0?.call.connection })?.isClosed == true { answer() }
    }

    /// On the loop. Does nothing the second time.
    private func answer() {
        guard let last = waiting.withLock({ $0.take() }) else { return }
        if let deadline = last.deadline { loop.cancel(deadline) }
        if last.open > 0 { for wait in last.waits { wait.partition.giveUpWait() } }
        if last.call.connection.isClosed { return last.call.answerNothing() }
        last.call.answer(last.response, knowing: view)
    }
}
