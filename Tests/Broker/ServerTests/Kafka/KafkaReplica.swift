import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

@testable import ApusMetadata

/// A node of Kafka that copies the metadata log from a controller: its recorded Fetch, with the offsets and
/// epochs of the log that it has now.
struct KafkaReplica {
    private let client: TestClient
    private let recorded: (exchange: KafkaRecording.Exchange, request: FetchRequest)
    /// What it has learnt, committed or not.
    private(set) var image = MetadataImage(clusterID: KafkaRecording.clusterID)
    private(set) var end = Offset.zero
    private(set) var highWatermark = Offset.none
    private var lastEpoch: Int32 = 0
    private var leaderEpoch: Int32 = 0

    init(_ node: Int32, _ client: TestClient, _ recording: KafkaRecording) throws {
        self.client = client
        recorded = try recording.first(FetchRequest.self) { $0.replicaState.replicaId == node }
    }

    /// Fetches until there is nothing more.
    mutating func catchUp() throws { while try fetch(waiting: 0) {} }

    /// Asks once; returns whether there may be more.
    mutating func fetch(waiting milliseconds: Int32) throws -> Bool {
        var request = recorded.request
        request.maxWaitMs = milliseconds
        request.topics[0].partitions[0].currentLeaderEpoch = leaderEpoch
        request.topics[0].partitions[0].fetchOffset = end.rawValue
        request.topics[0].partitions[0].lastFetchedEpoch = lastEpoch
        let answer = try client.call(request, version: recorded.exchange.version)
        let partition = try #require(answer.responses.first?.partitions.first)
        leaderEpoch = max(partition.currentLeader.leaderEpoch, leaderEpoch)
        switch ErrorCode(rawValue: partition.errorCode) {
        case .noError: break
        // There was an election, or is one.
        case .notLeaderOrFollower, .fencedLeaderEpoch, .unknownLeaderEpoch: return true
        case let code: throw FixtureError("the metadata log: \(code.map { "\($0)" } ?? "?")")
        }
        highWatermark = Offset(partition.highWatermark)
        guard case .bytes(let records)? = partition.records, !records.isEmpty else { return false }
        try apply(records)
        return true
    }

    private mutating func apply(_ records: Bytes) throws {
        var batches = RecordBatches(records)
        while let batch = try batches.next() {
            end = batch.header.nextOffset
            lastEpoch = batch.header.partitionLeaderEpoch.rawValue
            if batch.header.attributes.isControl { continue }
            var opened = try batch.records(decompressionLimit: 1 << 20)
            let decoded = try opened.rest().map {
                try MetadataLogCodec.decode($0.value, at: $0.offset)
            }
            image = try image.applying(
                decoded, at: batch.header.baseOffset, epoch: batch.header.partitionLeaderEpoch)
        }
    }
}
