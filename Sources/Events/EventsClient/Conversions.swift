internal import ApusClient
package import ApusEvents
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol
internal import LogCore

typealias RawRecords = ConsumerRecords<KafkaBytes?, KafkaBytes?>

extension KafkaPartition {
    init(_ place: Place) { self.init(place.topic, Int32(clamping: place.partition)) }

    var place: Place { Place(topic, Int(partition)) }
}

extension ReadStart {
    init(_ position: ReadPosition) {
        switch position {
        case .earliest: self = .earliest
        case .latest: self = .latest
        case .offset(let offset): self = .offset(offset)
        case .time(let time): self = .timestamp(time)
        }
    }
}

extension RecordBulk {
    init(_ part: EventOutput.Part) {
        let records = part.records
        self.init(
            topic: part.topic, partition: part.partition.map { Int32(clamping: $0) },
            count: records.count
        ) { index, record in
            record.key = records[index].key.map { KafkaBytes($0.bytes) }
            record.value = records[index].value.map { KafkaBytes($0.bytes) }
            record.timestamp = records[index].timestamp
            if record.headers.isEmpty, records[index].headers.isEmpty { return }
            record.headers = records[index].headers.map {
                KafkaHeader($0.name, $0.value.map { KafkaBytes($0.bytes) })
            }
        }
    }
}

extension ConsumerBatch {
    var logRecords: [LogRecord] {
        var records: [LogRecord] = []
        for run in runs {
            let number = Int(run.partition.partition)
            LogRecord.append(at: run.places, in: run.content, partition: number, to: &records)
        }
        return records
    }

    /// For a consumer with `takesWholeBatches`.
    var chunks: [(place: Place, records: RecordChunk)] {
        wholeRuns.map { ($0.place, RecordChunk($1, offsets: $2, partition: Int($0.partition))) }
    }
}

extension [KafkaPartition: GroupOffset] {
    /// A consumer's positions, moved to these offsets. They still belong to the topics that were read.
    func moved(to offsets: [Place: Int64]) -> [KafkaPartition: GroupOffset] {
        offsets.reduce(into: [:]) { result, next in
            let partition = KafkaPartition(next.key)
            var position = self[partition] ?? GroupOffset(next.value)
            // No earlier record has a later epoch, so the epoch still shows a truncation.
            if position.offset < next.value { position.leaderEpoch = nil }
            position.offset = next.value
            result[partition] = position
        }
    }
}

extension EventLogError {
    /// Translates a client's error. Others stay as they are.
    package static func translating(_ error: any Error) -> any Error {
        if let own = error as? OwnError { return own.base }
        guard let error = error as? KafkaError else { return error }
        let kind: Kind =
            switch error.kind {
            case .invalidSettings, .invalidArgument: .invalidArgument
            case .rejected where invalidArgumentCodes.contains(error.code ?? 0): .invalidArgument
            case .rejected where error.hasPassingCode: .unavailable
            case .unknownTopic: .unknownTopic
            case .offsetOutOfRange: .offsetOutOfRange
            case .recordTooLarge: .tooLarge
            case .unreachable, .timedOut, .bufferFull: .unavailable
            case .authenticationFailed, .authorizationFailed: .denied
            case .fenced, .notAssigned: .fenced
            case .closed: .closed
            default: .failed
            }
        if error.kind == .cancelled { return CancellationError() }
        var translated = EventLogError(
            kind, error.message, isOutcomeUnknown: error.isOutcomeUnknown, cause: error)
        translated.isAgainstPolicy = error.code == ErrorCode.policyViolation.rawValue
        return translated
    }

    private static let invalidArgumentCodes = [
        ErrorCode.invalidTopicException, .invalidPartitions, .invalidConfig, .invalidRecord,
        .invalidTimestamp, .nonEmptyGroup,
    ].map(\.rawValue)

    /// Whether positions could not be set because their group is running.
    var isOfRunningGroup: Bool { (cause as? KafkaError)?.code == ErrorCode.nonEmptyGroup.rawValue }

    /// A store's reader throws in these cases, where a consumer would go on.
    init(_ loss: DataLoss) {
        self.init(
            loss.kind == .topicRecreated ? .unknownTopic : .offsetOutOfRange,
            "cannot read \(loss.partition) at offset \(loss.offset): \(loss.kind)")
    }
}

nonisolated(nonsending) func translating<Success>(
    _ body: nonisolated(nonsending) () async throws -> Success
) async throws -> Success {
    do { return try await body() } catch { throw EventLogError.translating(error) }
}

/// Carries an error of the program's own closure through `translating`, which leaves it as it is.
private struct OwnError: Error { let base: any Error }

nonisolated(nonsending) func untranslated<Success>(
    _ body: nonisolated(nonsending) () async throws -> Success
) async throws -> Success {
    do { return try await body() } catch { throw OwnError(base: error) }
}
