internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// One connection's produce requests, from the first one that needs the transaction coordinator's confirmation.
///
/// librdkafka sends a request for each partition. Those that arrive before the coordinator has responded share one
/// more question. All are then appended in one turn, so they also share a round with the followers.
///
/// | state | input | effect |
/// |---|---|---|
/// | *empty*, *collecting* | a request that suits | it is added; *collecting* |
/// | *collecting* | the input pauses, or a request does not suit | asks about all; *asking* |
/// | *asking* | a request that suits | it is added |
/// | *asking* | the coordinator confirms all, and requests were added | asks about those |
/// | *asking* | any other response | *appending* those that were asked about |
/// | *appending* | they are appended | asks about the rest, or else *empty* |
///
/// The connection is muted from the first response on, or from a request that does not suit. Such a request is held
/// back, and begins when the state is *empty* again.
///
/// Invariants:
/// - Requests are appended in their order, and nothing that came after them begins earlier.
/// - The coordinator is asked about a batch only after that batch has arrived.
///
/// Bound: `mostRequests`, about `mostBytes`, and one request that is held back. For the connection's loop only.
final class UnverifiedProduces: DeferredWork, WaitingRequests {
    private typealias Question = TransactionVerifier.Question

    private struct Member {
        var append: ProduceAppend
        let call: Call<ProduceResponse>
        /// What the client's quotas ask for; nil once that is out of date.
        var delay: Int32?
    }

    private static let mostRequests = 64
    private static let mostBytes = 1 << 20
    private static let keptCapacity = 8

    private let handler: ProduceHandler
    private var members: [Member] = []
    private var byteCount = 0
    /// The first member's. The others may differ only in their partitions.
    private var question: Question?
    /// Both count from the first member.
    private var askedCount = 0
    private var appendedCount = 0
    private var muted: (any Connection)?
    private var heldBack: (() -> Void)?

    init(for handler: ProduceHandler) { self.handler = handler }

    var isWaiting: Bool { !members.isEmpty }

    // MARK: Requests

    /// Whether a request can wait with the others. An error that was found ahead of their appends may be wrong
    /// after them, as for the second batch of a partition.
    func suits(_ append: ProduceAppend) -> Bool {
        guard append.cluster === members.first?.append.cluster, append.proofs?.hasRefusal != true
        else { return false }
        return append.proofs?.question.map { question?.isOfSameTransaction(as: $0) == true } ?? true
    }

    /// - Precondition: the request `suits`, or is the first and has a question.
    func add(
        _ append: ProduceAppend, _ call: Call<ProduceResponse>, delay: Int32?,
        _ memo: inout ConnectionMemo
    ) {
        if members.isEmpty { question = append.proofs?.question }
        members.append(Member(append: append, call: call, delay: delay))
        byteCount += call.requestBytes
        if !memo.isKept || delay != 0 || members.count >= Self.mostRequests
            || byteCount >= Self.mostBytes
        {
            mute()
        }
        memo.deferred = self
        // Here rather than in the router, so that the time counts for the client's quota.
        if muted != nil || !call.connection.hasMoreInput { memo.finishDeferred() }
    }

    func holdBack(bytes: Int, _ request: @escaping () -> Void) {
        heldBack = request
        mute()
        watchConnection(keeping: bytes)
    }

    func finish(_ memo: inout ConnectionMemo) {
        if askedCount == 0 { askAboutRest(&memo) }
    }

    // MARK: Asking

    /// Appends at once if that needs no wait.
    private func askAboutRest(_ memo: inout ConnectionMemo) {
        let new = askedCount..<members.count
        askedCount = members.count
        if let question = Question(merging: members[new].compactMap(\.append.proofs?.question)) {
            let bound = LoopBound(self, alreadyOn: members[0].call.connection.loop)
            let codes = handler.verifier.verify(
                question, in: members[0].append.cluster, keeping: byteCount
            ) { codes in
                bound.execute { $0.responded(codes, to: question, about: new) }
            }
            guard let codes else { return watchConnection(keeping: 0) }
            note(codes, to: question, about: new)
        }
        appendAsked(&memo)
    }

    private func responded(_ codes: [ErrorCode], to question: Question, about asked: Range<Int>) {
        mute()
        note(codes, to: question, about: asked)
        for index in members.indices { members[index].delay = nil }
        var memo = ConnectionMemo()
        // An error does not wait for another question, because the coordinator may be out of reach.
        if codes.allSatisfy({ $0 == .noError }) { askAboutRest(&memo) } else { appendAsked(&memo) }
    }

    private func note(_ codes: [ErrorCode], to question: Question, about asked: Range<Int>) {
        var errors: [TopicPartition: ErrorCode] = [:]
        for (partition, code) in zip(question.partitions, codes) where code != .noError {
            errors[partition] = code
        }
        for index in asked {
            let version = members[index].call.version
            members[index].append.proofs?.answered(errors: errors, version: version)
        }
    }

    // MARK: Appending

    /// The members share one budget of the loop. One that exceeds it goes to the background, and the next ones wait.
    private func appendAsked(_ memo: inout ConnectionMemo) {
        var budget = handler.budget(.loop)
        while appendedCount < askedCount {
            var member = members[appendedCount]
            appendedCount += 1
            if handler.run(&member.append, member.call, &budget, &memo, delay: member.delay) {
                continue
            }
            mute()
            let bound = LoopBound(self, alreadyOn: member.call.connection.loop)
            return handler.runInBackground(member.append, member.call) {
                bound.execute {
                    var memo = ConnectionMemo()
                    $0.appendAsked(&memo)
                }
            }
        }
        if askedCount < members.count { return askAboutRest(&memo) }
        members.removeAll(keepingCapacity: members.capacity <= Self.keptCapacity)
        question = nil
        (byteCount, askedCount, appendedCount) = (0, 0, 0)
        if let request = heldBack.take(), muted?.isClosed == false { request() }
        // Keep this last: a connection may hand over its next request before it returns.
        muted.take()?.unmute()
    }

    // MARK: The connection

    private func mute() {
        guard muted == nil, let connection = members.first?.call.connection else { return }
        muted = connection
        connection.mute()
    }

    /// The verifier counts the memory of what it was asked about. The connection counts the rest, so that is dropped
    /// when it closes, as if it had not been read.
    private func watchConnection(keeping bytes: Int) {
        guard let call = members.last?.call else { return }
        let connection = call.connection
        let bound = LoopBound(self, alreadyOn: connection.loop)
        connection.whenEnding(call.slot, .keeping(bytes: call.requestBytes + bytes)) {
            if connection.isClosed { bound.execute { $0.dropUnasked() } }
        }
    }

    private func dropUnasked() {
        heldBack = nil
        members.removeSubrange(askedCount...)
    }
}
