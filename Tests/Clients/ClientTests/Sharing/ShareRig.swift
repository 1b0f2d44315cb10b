import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

@testable import ApusClient

/// A `ShareMachine` on a virtual clock, with topic t. Metadata, the coordinator's address and responses
/// to heartbeats arrive at once. Requests to leaders wait in `calls` until the test responds.
final class ShareRig {
    static let topicID = TopicID(high: 7, low: 1)

    private(set) var machine: ShareMachine
    private(set) var now = MonotonicTime(nanoseconds: 0)
    var leaders: [Int32]
    /// What the coordinator assigns; nil for all partitions.
    var assigned: [Int32]?
    /// For the next heartbeat only.
    var heartbeatError: ErrorCode
    private(set) var calls: [BrokerCall] = []
    private(set) var heartbeats: [ShareGroupHeartbeatRequest] = []
    private var running: [Int64: Loan] = [:]
    private var wake: MonotonicTime?

    init(
        leaders: [Int32] = [1], concurrency: Int = 4, heartbeatError: ErrorCode = .noError,
        _ change: (inout ConsumerSettings) -> Void = { _ in }
    ) {
        var settings = ConsumerSettings()
        change(&settings)
        (self.leaders, self.heartbeatError) = (leaders, heartbeatError)
        machine = ShareMachine(
            group: "g", memberID: "m", topics: ["t"], concurrency: concurrency, settings)
        perform { _ in }
    }

    func perform(_ call: (inout ShareMachine) -> Void) {
        call(&machine)
        while true {
            wake = machine.advance(now: now)
            guard !machine.effects.isEmpty else { return }
            var effects: [ConsumerEffect] = []
            swap(&effects, &machine.effects)
            for case let event? in effects.map(carryOut) { machine.handle(event, now: now) }
        }
    }

    private func carryOut(_ effect: ConsumerEffect) -> ConsumerEvent? {
        switch effect {
        case .loadMetadata: return .metadata(.success(.topicT(Self.topicID, leaders: leaders)))
        case .findCoordinator: return .coordinator(.success(BrokerID(9)))
        case .call(let call):
            guard let request = call.request as? ShareGroupHeartbeatRequest else {
                calls.append(call)
                return nil
            }
            heartbeats.append(request)
            var topic = ShareGroupHeartbeatResponse.TopicPartitions()
            topic.topicId = Self.topicID
            topic.partitions = assigned ?? leaders.indices.map { Int32($0) }
            var response = ShareGroupHeartbeatResponse()
            (response.memberEpoch, response.heartbeatIntervalMs) = (3, 5000)
            response.assignment = ShareGroupHeartbeatResponse.Assignment()
            response.assignment?.topicPartitions = [topic]
            (response.errorCode, heartbeatError) = (heartbeatError.rawValue, .noError)
            return .response(call.purpose, .success(response))
        default: return nil
        }
    }

    /// Lets time pass. The machine is woken only when it has asked to be.
    func wait(_ milliseconds: Int64) {
        let end = now.adding(milliseconds: milliseconds)
        while let time = wake, time <= end {
            now = time
            perform { _ in }
        }
        now = end
    }

    /// Starts what can be started, and returns "offset#deliveryCount" for each record.
    @discardableResult func start() -> [String] {
        var loans: [Loan] = []
        perform { loans = $0.start(now: now) }
        for loan in loans { running[loan.key.offset] = loan }
        return loans.map { "\($0.key.offset)#\($0.record.batch.deliveryCount)" }
    }

    func finish(_ verdicts: KeyValuePairs<Int64, AcknowledgeType>) throws {
        let loans = try verdicts.map { (try #require(running[$0]), $1) }
        perform { for (loan, type) in loans { $0.finish([loan], as: type, now: now) } }
    }

    func events(_ kind: KafkaEvent.Kind) -> [String] {
        machine.events.filter { $0.kind == kind }.map(\.message)
    }

    // MARK: Requests

    var fetch: ShareFetchRequest? { calls.first?.request as? ShareFetchRequest }
    var acknowledge: ShareAcknowledgeRequest? { calls.first?.request as? ShareAcknowledgeRequest }

    /// The acknowledgements of the oldest request, as "first-last type".
    var acknowledgements: [String] {
        let batches =
            fetch?.topics.flatMap(\.partitions).flatMap(\.acknowledgementBatches).map {
                ($0.firstOffset, $0.lastOffset, $0.acknowledgeTypes)
            }
            ?? acknowledge?.topics.flatMap(\.partitions).flatMap(\.acknowledgementBatches).map {
                ($0.firstOffset, $0.lastOffset, $0.acknowledgeTypes)
            }
        return (batches ?? []).map { first, last, types in
            "\(first)-\(last) \(types.compactMap(AcknowledgeType.init).map { "\($0)" }.joined())"
        }
    }

    /// Responds to the oldest request for partition 0, with locks of 30 s.
    func respond(
        _ part: ShareFetchResponse.PartitionData = .init(), acknowledging: ErrorCode = .noError,
        error: ErrorCode = .noError
    ) throws {
        if fetch != nil {
            var topic = ShareFetchResponse.ShareFetchableTopicResponse()
            (topic.topicId, topic.partitions) = (Self.topicID, [part])
            topic.partitions[0].acknowledgeErrorCode = acknowledging.rawValue
            var response = ShareFetchResponse()
            (response.errorCode, response.responses) = (error.rawValue, [topic])
            response.acquisitionLockTimeoutMs = 30_000
            return try complete(.success(response))
        }
        var topic = ShareAcknowledgeResponse.ShareAcknowledgeTopicResponse()
        (topic.topicId, topic.partitions) = (Self.topicID, [.init()])
        topic.partitions[0].errorCode = acknowledging.rawValue
        var response = ShareAcknowledgeResponse()
        (response.errorCode, response.responses) = (error.rawValue, [topic])
        try complete(.success(response))
    }

    func complete(_ outcome: BrokerCall.Outcome) throws {
        try #require(!calls.isEmpty)
        let call = calls.removeFirst()
        perform { $0.handle(.response(call.purpose, outcome), now: now) }
    }
}

extension ShareFetchResponse.PartitionData {
    /// Lends ranges of offsets, with a stored batch for each of `batches`.
    static func lending(
        _ ranges: ClosedRange<Int64>..., count: Int16 = 1, batches: [Range<Int64>] = [0..<10],
        damaging damaged: Int? = nil
    ) throws -> Self {
        var stored: [UInt8] = []
        for (index, offsets) in batches.enumerated() {
            guard case .bytes(let bytes)? = try FetchResponse.PartitionData.records(offsets).records
            else { continue }
            stored += bytes.array
            if index == damaged { stored[stored.count - 2] ^= 1 }
        }
        var part = Self()
        part.records = .bytes(Bytes(stored))
        part.acquiredRecords = ranges.map { offsets in
            var range = ShareFetchResponse.AcquiredRecords()
            (range.firstOffset, range.lastOffset) = (offsets.lowerBound, offsets.upperBound)
            range.deliveryCount = count
            return range
        }
        return part
    }
}
