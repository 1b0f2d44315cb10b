internal import ApusPrimitives
internal import ApusWireProtocol

/// A transactional client's way to who leads a partition or coordinates a key. It asks again until there is
/// an answer that counts.
///
/// What has been asked may come a second time, much later, as by a network that held it back: nobody
/// waits for the answer to that.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class TransactionLink: @unchecked Sendable {
    enum Addressee: Hashable, Sendable {
        case leader(Int)
        /// Of transactions, by transactional id.
        case transactions(String)
        case group(String)
    }

    private let link: ClusterLink
    /// What comes a second time comes over it.
    private let late: ClusterLink
    private var random: SeededRandom
    private var coordinators: [Addressee: Int32] = [:]

    private static let pause: ClosedRange<Int64> = 10...150
    private static let delay: ClosedRange<Int64> = 1...3000

    init(_ name: String, of topic: SimulatedTopic, in scene: ClusterScene, seed: UInt64) {
        random = SeededRandom(seed: seed)
        link = ClusterLink(name, of: topic, in: scene, seed: random.next())
        late = ClusterLink("\(name)-late", of: topic, in: scene, seed: random.next())
    }

    func start() {
        link.start()
        late.start()
    }

    func stop() {
        link.stop()
        late.stop()
    }

    func later(_ range: ClosedRange<Int64>, _ body: @escaping @Sendable () -> Void) {
        link.later(range, body)
    }

    /// Calls `done` once, with the first answer that does not say to try again.
    ///
    /// - Parameters:
    ///   - mayComeTwice: it may.
    ///   - code: what the answer says.
    func ask<Request: RequestMessage>(
        _ addressee: Addressee, _ request: Request, version: Int16, mayComeTwice: Bool = false,
        code: @escaping @Sendable (Request.Response) -> Int16?,
        done: @escaping @Sendable (Request.Response) -> Void
    ) {
        let again: @Sendable () -> Void = { [weak self] in
            self?.ask(addressee, request, version: version, code: code, done: done)
        }
        guard let node = node(of: addressee) else { return find(addressee, then: again) }
        if mayComeTwice, random.chance(8) { holdBack(addressee, request, version: version) }
        link.ask(node, request, version: version) { [weak self] result in
            guard let self else { return }
            let answer = try? result.get()
            if let answer, let code = code(answer), !Self.passes(code),
                !isOfDeposed(node, addressee, code)
            {
                return done(answer)
            }
            coordinators[addressee] = nil
            find(addressee, then: again)
        }
    }

    /// Asks whom it asked last. `done` gets nil where there is no answer.
    func askOnce<Request: RequestMessage>(
        _ addressee: Addressee, _ request: Request, version: Int16,
        done: @escaping @Sendable (Request.Response?) -> Void
    ) {
        link.ask(node(of: addressee) ?? -1, request, version: version) { done(try? $0.get()) }
    }

    /// The request comes much later. Nobody waits for the answer.
    func holdBack<Request: RequestMessage>(
        _ addressee: Addressee, _ request: Request, version: Int16
    ) {
        guard let node = node(of: addressee) else { return }
        late.later(Self.delay) { [late] in late.ask(node, request, version: version) { _ in } }
    }

    private static func passes(_ code: Int16) -> Bool {
        switch ErrorCode(rawValue: code) {
        case .concurrentTransactions, .unstableOffsetCommit: true
        case let code: code?.mayHaveMoved ?? false
        }
    }

    private func isOfDeposed(_ node: Int32, _ addressee: Addressee, _ code: Int16) -> Bool {
        guard case .leader(let index) = addressee, code == ErrorCode.offsetOutOfRange.rawValue
        else { return false }
        return link.topic.histories[index].judge.excuse(
            .deposedLeaderOutOfRange, if: link.isDeposed(node, asLeaderOf: index))
    }

    private func node(of addressee: Addressee) -> Int32? {
        if case .leader(let partition) = addressee { return link.known[partition]?.leader }
        return coordinators[addressee]
    }

    /// Asks a moment later who it is, and then calls `done`.
    private func find(_ addressee: Addressee, then done: @escaping @Sendable () -> Void) {
        var request = FindCoordinatorRequest()
        switch addressee {
        case .leader: return link.refresh(after: Self.pause, done)
        case .transactions(let id): (request.key, request.keyType) = (id, 1)
        case .group(let id): (request.key, request.keyType) = (id, 0)
        }
        let question = request
        link.later(Self.pause) { [weak self] in
            self?.link.askAnyone(question, version: 3) { result in
                if case .success(let answer) = result, answer.errorCode == 0 {
                    self?.coordinators[addressee] = answer.nodeId
                }
                done()
            }
        }
    }
}
