import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

@testable import ApusCoordination
@testable import ApusMetadata
@testable import ApusServer
@testable import ApusSettings

/// The log that Kafka's controllers wrote meanwhile.
private struct RecordedLog {
    struct Entry {
        let offset: Offset
        /// Milliseconds since the recording began.
        let time: Int
        let value: Bytes
        /// The metadata before this record.
        let before: MetadataReplay
    }

    /// When the recording began.
    private static let start: Int64 = 1_797_527_924_860

    let entries: [Entry]

    init() throws {
        let file = "controller-1/__cluster_metadata-0/00000000000000000000.log"
        var batches = RecordBatches(
            try PosixFileSystem().readAll("\(KafkaRecording.directory)/\(file)", limit: 1 << 20))
        var replay = MetadataReplay(from: MetadataImage(clusterID: KafkaRecording.clusterID))
        var entries: [Entry] = []
        while let batch = try batches.next() {
            if batch.header.attributes.isControl { continue }
            var records = try batch.records(decompressionLimit: 1 << 20)
            for record in try records.rest() {
                let value = try #require(record.value)
                entries.append(
                    Entry(
                        offset: record.offset, time: Int(record.timestamp.rawValue - Self.start),
                        value: value, before: replay))
                try replay.replay(
                    [MetadataLogCodec.decode(value, at: record.offset)], at: record.offset,
                    epoch: batch.header.partitionLeaderEpoch)
            }
        }
        self.entries = entries
    }
}

/// What our controller makes of a recorded request: the answer in its version, and the records' values.
private struct Outcome {
    let response: Bytes
    let records: [Bytes]

    private init(response: Bytes, records: [Bytes]) {
        self.response = response
        self.records = records
    }

    /// nil for a request that the controller does not decide by itself.
    init?(
        _ exchange: KafkaRecording.Exchange, at moment: RecordedLog.Entry,
        _ schema: any ConfigurationSchema
    ) throws {
        let machine = ControllerMachine(
            from: moment.before, settings: ControllerSettings(), schema: schema)
        let context = DecisionContext(random: PosixRandom(), nextOffset: moment.offset)
        func outcome<Request: RequestMessage>(
            _ decide: (Request) -> Decision<Request.Response>
        ) throws -> Outcome {
            let decision = decide(try exchange.request(as: Request.self))
            return Outcome(
                response: decision.response.encoded(version: exchange.version),
                records: MetadataLogCodec.encode(
                    decision.records, at: machine.image.metadataVersion))
        }
        switch exchange.key {
        case .controllerRegistration: self = try outcome { machine.registerController($0) }
        case .brokerRegistration: self = try outcome { machine.registerBroker($0, context) }
        case .brokerHeartbeat: self = try outcome { machine.brokerHeartbeat($0) }
        case .allocateProducerIds: self = try outcome { machine.allocateProducerIds($0) }
        case .assignReplicasToDirs: self = try outcome { machine.assignReplicasToDirs($0) }
        case .alterPartition: self = try outcome { machine.alterPartition($0) }
        default: return nil
        }
    }
}

@Suite("Nodes of Kafka 4.0 are answered as their own controller answered them")
struct KafkaControllerTests {
    /// How long after a request its records were written at most, in milliseconds.
    private static let patience = 1500
    /// It completes a reassignment, which is not looked at here.
    private static let reassignment = 260_137

    @Test("the same answers and the same records, to the byte")
    func answers() throws {
        let log = try RecordedLog()
        let schema = DeclaredSettings(broker: try BrokerConfiguration())
        var counts: [APIKey: Int] = [:]
        for exchange in try KafkaRecording.all.get().exchanges {
            if exchange.time == Self.reassignment || exchange.isForLeader { continue }
            // The controller decided at one of these moments.
            let moments = log.entries.indices.filter {
                -200...Self.patience ~= log.entries[$0].time - exchange.time
            }
            var (isDecided, isAnswered, isMatched) = (false, false, false)
            for moment in moments where !isMatched {
                guard let ours = try Outcome(exchange, at: log.entries[moment], schema) else {
                    break
                }
                isDecided = true
                if ours.response != exchange.response { continue }
                isAnswered = true
                let theirs = log.entries[moment...].prefix(ours.records.count).map(\.value)
                isMatched = ours.records == theirs
            }
            if !isDecided { continue }
            #expect(isMatched, "\(exchange): \(isAnswered ? "other records" : "another answer")")
            counts[exchange.key, default: 0] += 1
        }
        let expected: [(APIKey, Int)] = [
            (.controllerRegistration, 3), (.brokerRegistration, 3), (.brokerHeartbeat, 14),
            (.allocateProducerIds, 3), (.assignReplicasToDirs, 8), (.alterPartition, 17),
        ]
        for (key, count) in expected { #expect(counts[key] == count, "\(key)") }
    }
}

extension KafkaRecording.Exchange {
    /// Whether the controller that was asked did not lead any more.
    fileprivate var isForLeader: Bool {
        guard key == .alterPartition, let answer = try? response(as: AlterPartitionResponse.self)
        else { return false }
        return answer.errorCode == ErrorCode.notController.rawValue
    }
}
