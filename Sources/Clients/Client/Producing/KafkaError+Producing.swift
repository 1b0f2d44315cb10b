extension KafkaError.Kind {
    /// `buffer.memory` stayed full for `max.block.ms`. The record was not sent.
    public static let bufferFull = Self("bufferFull")
    /// The client has aborted the transaction. Nothing of it is committed.
    public static let transactionAborted = Self("transactionAborted")
}

extension KafkaError {
    static let producerClosed = KafkaError(ClientError.closed)
    static let transactionEnded = KafkaError(.invalidArgument, "the transaction has ended")

    /// Keeps the internal error as the cause, for the advice that `apus` prints.
    static func delivery(_ cause: ClientError, isDefinite: Bool) -> KafkaError {
        var error = KafkaError(cause, isOutcomeUnknown: !isDefinite)
        error.cause = cause
        return error
    }

    static func bufferFull(_ bytes: Int, milliseconds: Int64) -> KafkaError {
        KafkaError(
            .bufferFull,
            "buffer.memory (\(bytes) bytes) stayed full for \(milliseconds) ms: records are sent "
                + "faster than the brokers acknowledge them")
    }

    static func recordTooLarge(_ bytes: Int) -> KafkaError {
        KafkaError(.recordTooLarge, "a record of \(bytes) bytes is larger than 512 MiB")
    }

    static func transactionAborted(_ reason: String) -> KafkaError {
        KafkaError(.transactionAborted, "the transaction is aborted: \(reason)")
    }

    static func transactionInUse(_ id: String) -> KafkaError {
        KafkaError(.invalidArgument, "transactional id \"\(id)\" already has an open transaction")
    }

    static func producerFenced(_ id: String, _ cause: ClientError) -> KafkaError {
        KafkaError(
            .fenced,
            "another producer has taken over transactional id \"\(id)\", or its transaction was "
                + "open for longer than transaction.timeout.ms; only a new client can use the id",
            code: KafkaError(cause).code)
    }

    var isDefinite: Bool { !isOutcomeUnknown }

    var withUnknownOutcome: KafkaError {
        var error = self
        error.isOutcomeUnknown = true
        return error
    }

    /// For a failure in a transaction: once that is aborted, the outcome is certain.
    var withDefiniteOutcome: KafkaError {
        var error = self
        error.isOutcomeUnknown = false
        return error
    }
}
