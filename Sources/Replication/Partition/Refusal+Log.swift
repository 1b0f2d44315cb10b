package import ApusLogEngine
package import ApusRecordFormat
package import ApusWireProtocol

extension Refusal {
    /// What the log says, under the code that Kafka has for it.
    package init(_ error: LogError) {
        let code: ErrorCode =
            switch error {
            case .offsetOutOfRange: .offsetOutOfRange
            case .recordBatchTooLarge: .messageTooLarge
            case .appendTooLarge: .recordListTooLarge
            case .outOfOrderSequence: .outOfOrderSequenceNumber
            case .duplicateSequence: .duplicateSequenceNumber
            case .invalidProducerEpoch: .invalidProducerEpoch
            case .notInTransaction: .invalidTxnState
            case .transactionCoordinatorFenced: .transactionCoordinatorFenced
            // A client comes again with the same batch.
            case .tooManyTransactions, .transactionUnderWay: .concurrentTransactions
            case .noSuchLog, .closed: .unknownTopicOrPartition
            case .awaitsArchive, .awaitsTruncation: .notLeaderOrFollower
            case .syncRefused, .retryUndecided: .requestTimedOut
            case .io, .offline, .lockedByAnotherProcess, .directoryOfPartition, .corrupt,
                .logExists, .differsOnlyInCase, .invalidTopicName, .offsetsExhausted,
                .unexpectedAppendOffset,
                .unexpectedEndOffset,
                .cleaningAbandoned, .unusableDirectory:
                .kafkaStorageError
            case .invalidBatch(let problem): problem.code
            }
        self.init(code, "\(error)")
    }

    package init(_ error: BatchError) {
        var records: [Int] = []
        if case .refusedRecords(let refused, areAll: true) = error {
            records = refused.map(\.index)
        }
        self.init(error.code, "\(error)", records: records)
    }
}

extension BatchError {
    /// CORRUPT_MESSAGE is for bytes that are not what was sent, which a client may send again;
    /// what can never become right has a code that is final.
    fileprivate var code: ErrorCode {
        switch self {
        case .truncated, .invalidLength, .checksumMismatch, .invalidOffsets: .corruptMessage
        case .unknownCompression, .compression(.library): .unsupportedCompressionType
        // Java's producer divides such a batch, and sends the parts.
        case .compression(.exceedsLimit): .messageTooLarge
        case .refusedRecords(let records, _) where records.contains { $0.isOutOfTime }:
            .invalidTimestamp
        // An older format too: what would carry it, Produce below 3, is not served.
        case .compression, .record, .recordOffset, .trailingBytes, .invalidRecordCount,
            .controlBatchFromProducer, .inconsistentProducer, .refusedRecords, .unsupportedMagic:
            .invalidRecord
        }
    }
}
