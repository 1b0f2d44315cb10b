// Declarations that have a better replacement. They stay so that existing programs keep compiling.

extension Cursor {
    /// Marks `record`, and all records before it in its partition, as handled.
    @available(*, deprecated, message: "use CursorStream.commit(), or commit(after: [record], in:)")
    public func commit(after record: LogRecord, in topic: Topic) throws {
        try commit(after: [record], in: topic)
    }

    /// As the form that blocks.
    @available(*, deprecated, message: "use CursorStream.commit(), or commit(after: [record], in:)")
    public func commit(after record: LogRecord, in topic: Topic) async throws {
        try await commit(after: [record], in: topic)
    }
}

// The compiler picks the overloads below only where the context requires a `RecordStream`.

extension Topic {
    /// The records that `cursor` has not passed, and then each new one.
    @available(*, deprecated, message: "use the result as a CursorStream")
    @_disfavoredOverload
    public func follow(
        _ cursor: Cursor, startingAt position: ReadPosition = .earliest
    ) -> RecordStream {
        (follow(cursor, startingAt: position) as CursorStream).records
    }

    /// The records that `cursor` has not passed, up to the current end.
    @available(*, deprecated, message: "use the result as a CursorStream")
    @_disfavoredOverload
    public func records(
        _ cursor: Cursor, startingAt position: ReadPosition = .earliest
    ) -> RecordStream {
        (records(cursor, startingAt: position) as CursorStream).records
    }
}

extension LogPartition {
    /// The records that `cursor` has not passed here, and then each new one.
    @available(*, deprecated, message: "use the result as a CursorStream")
    @_disfavoredOverload
    public func follow(
        _ cursor: Cursor, startingAt position: ReadPosition = .earliest
    ) -> RecordStream {
        (follow(cursor, startingAt: position) as CursorStream).records
    }
}
