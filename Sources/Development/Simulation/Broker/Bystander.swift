internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// A client that wants little, over and over, while others keep the broker busy. It has to get it
/// soon: `ClientLink` accuses a broker that takes longer.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class Bystander: LinkOwner, @unchecked Sendable {
    enum Wish: String, CaseIterable {
        case versions, heartbeat
        /// To have a topic made, then deleted.
        case topic
        /// To have a record on the disk.
        case record

        /// Milliseconds within which it has to be fulfilled.
        fileprivate var patience: Int64 {
            switch self {
            case .versions, .heartbeat: 250
            // A background thread begins its work up to 300 ms late.
            case .topic, .record: 1000
            }
        }

        /// Milliseconds from an answer to the next request.
        fileprivate var pace: ClosedRange<Int64> {
            switch self {
            case .versions, .heartbeat: 20...150
            case .topic, .record: 100...1000
            }
        }
    }

    private let wish: Wish
    private let flushed: String
    private let link: ClientLink
    private let loop: any EventLoop
    private let judge: Judge
    private let clock: any Clock
    private var random: SeededRandom
    private var hasTopic = false
    private(set) var answerCount = 0

    /// - Parameter flushed: a topic that acknowledges records once they are on the disk.
    init(_ wish: Wish, flushed: String, in scene: BrokerScene, seed: UInt64) {
        self.wish = wish
        self.flushed = flushed
        judge = scene.judge
        clock = scene.agenda.clock
        loop = scene.clients.loops[0]
        random = SeededRandom(seed: seed)
        link = ClientLink(
            "bystander-\(wish.rawValue)", network: scene.clients, judge: scene.judge)
    }

    func start() { link.start(for: self) }
    func stop() { link.stop() }
    func linkOpened() { ask() }
    func linkLost() {}

    private func ask() {
        switch wish {
        case .versions:
            call(ApiVersionsRequest(), version: 2) { $0.errorCode }
        case .heartbeat:
            var request = HeartbeatRequest()
            request.groupId = "bystander"
            request.memberId = "nobody"
            call(request, version: 3) { answer in
                answer.errorCode == ErrorCode.unknownMemberId.rawValue ? 0 : answer.errorCode
            }
        case .topic:
            hasTopic.toggle()
            if hasTopic {
                call(CreateTopicsRequest("passing", partitions: 1), version: 5) { answer in
                    answer.topics.first?.errorCode ?? -1
                }
            } else {
                call(DeleteTopicsRequest("passing"), version: 5) { answer in
                    answer.responses.first?.errorCode ?? -1
                }
            }
        case .record:
            let record = RecordBatchBuilder.batch([(nil, Bytes([1]))], at: clock.wall())
            call(ProduceRequest(record, to: flushed), version: 9) { answer in
                answer.responses.first?.partitionResponses.first?.errorCode ?? -1
            }
        }
    }

    /// Asks, and once more some time after the answer.
    ///
    /// - Parameter code: the error that the answer tells of.
    private func call<Request: RequestMessage>(
        _ request: Request, version: Int16, code: @escaping (Request.Response) -> Int16
    ) {
        link.call(request, version: version, patience: wish.patience) { [weak self] result in
            guard let self, case .success(let response) = result else { return }
            let code = code(response)
            judge.require(code == 0, "\(wish): \(Request.apiKey) ends with error \(code)")
            answerCount += 1
            let pause = wish.pace.lowerBound + Int64(random.below(wish.pace.count))
            _ = loop.schedule(at: loop.now.adding(milliseconds: pause)) { [weak self] in
                if let self, link.isOpen { ask() }
            }
        }
    }
}
