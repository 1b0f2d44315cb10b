internal import ApusClient
internal import ApusPrimitives
internal import Synchronization

/// Writes records to one topic for one caller.
struct TopicWriter: Sendable {
    typealias Outcome = Result<RecordReceipt, RegistryError>

    /// The most records of a request with an end. Each has an answer, which may be longer than the record.
    static let recordLimit = 100_000
    static var tooManyRecords: RegistryError {
        RegistryError(413, "A request may have at most \(recordLimit) records.")
    }

    let kafka: Kafka
    let topic: String
    let registry: (any RecordSchemas)?
    var rights: (any SubjectRights)?
    let bodyLimit: Int
    let meters: ServingMeters
    let warnings: DataWarnings

    /// The number of partitions. The cluster creates a missing topic if its settings allow that.
    ///
    /// - Parameter highest: the highest partition that a record names. If it is not known, the cluster is asked again.
    func partitionCount(needing highest: Int32? = nil) async throws -> Int {
        let known = try await kafka.prepareToSend(to: topic)
        guard let highest, highest >= known else { return known }
        return try await TopicRoutes.describe(topic, kafka.cluster).partitions.count
    }

    /// Returns when each record has been acknowledged by all in-sync replicas, or has failed.
    func write(_ records: [ProducerRecord]) async -> [Outcome] {
        var deliveries: [Delivery] = []
        var refusal: RegistryError?
        do {
            // With a callback, the client does not keep a failure for the next flush.
            for record in records { deliveries.append(try await kafka.enqueue(record) { _ in }) }
        } catch {
            // The rest would wait as long, and must not overtake this record.
            refusal = RegistryError(answering: error)
        }
        var outcomes: [Outcome] = []
        var written = 0
        for delivery in deliveries {
            do {
                outcomes.append(.success(try await delivery.receipt()))
                written += 1
            } catch {
                outcomes.append(.failure(RegistryError(answering: error)))
            }
        }
        if let refusal {
            outcomes += repeatElement(.failure(refusal), count: records.count - outcomes.count)
        }
        meters.recordsWritten.add(Int64(written), ordering: .relaxed)
        meters.recordsFailed.add(Int64(records.count - written), ordering: .relaxed)
        return outcomes
    }
}

extension Array {
    /// The first error, if there is nothing else. Its status is then that of the response.
    func totalFailure<Success>() -> RegistryError? where Element == Result<Success, RegistryError> {
        guard case .failure(let first)? = first, allSatisfy({ (try? $0.get()) == nil }) else {
            return nil
        }
        return first
    }
}
