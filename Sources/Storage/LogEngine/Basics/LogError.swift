package import ApusPrimitives
package import ApusRecordFormat

/// Why an operation on a log or a log directory was refused or failed.
package enum LogError: Error, Sendable, CustomStringConvertible {
    /// A file system call has failed. If the disk is full, nothing has changed and the log stays
    /// usable.
    case io(FileError)
    /// An earlier write or sync in the directory failed; nothing is accepted until a restart.
    case offline(directory: String, cause: FileError)
    case lockedByAnotherProcess(path: String)
    /// The path given for a log directory is a partition's directory.
    case directoryOfPartition(String)
    /// An embedded store, or somebody else, has left the directory in a state that this owner cannot use.
    case unusableDirectory(String, reason: String)
    /// Flushed bytes are damaged. Nothing was truncated.
    case corrupt(file: String, position: Int, reason: String)
    case offsetOutOfRange(requested: Offset, start: Offset, end: Offset)
    case recordBatchTooLarge(size: Int, limit: Int)
    /// The append is larger than a segment may be.
    case appendTooLarge(size: Int, limit: Int)
    case invalidBatch(BatchError)
    /// No offset is left, or a batch spans more offsets than a segment can index.
    case offsetsExhausted(Offset)
    /// A follower's batch begins below its log's end.
    case unexpectedAppendOffset(expected: Offset, found: Offset)
    /// Another writer has appended since the caller read the log end offset.
    case unexpectedEndOffset(expected: Offset, actual: Offset)
    /// A gap in the sequence, or a duplicate that is too old to be recognised. A new epoch must start
    /// at 0.
    case outOfOrderSequence(ProducerID, expected: Int32, found: Int32)
    /// The batch may be a duplicate. The search for it goes on when it is sent again.
    case retryUndecided(ProducerID)
    /// A duplicate of a batch that has been deleted, and whose offsets are no longer known.
    case duplicateSequence(ProducerID)
    case invalidProducerEpoch(ProducerID, current: ProducerEpoch, found: ProducerEpoch)
    /// A batch outside a transaction, from a producer whose transaction is open.
    case notInTransaction(ProducerID)
    /// The append yields to a transaction that has not ended.
    case transactionUnderWay(TopicPartition)
    /// More transactions would be open than the log can remember producers.
    case tooManyTransactions(limit: Int)
    /// A marker from a coordinator that has been replaced.
    case transactionCoordinatorFenced(ProducerID, current: Int32, found: Int32)
    case logExists(TopicPartition)
    /// The volume ignores case, and the log's directory would be that of another log.
    case differsOnlyInCase(TopicPartition, from: TopicPartition)
    case noSuchLog(TopicPartition)
    /// The log was closed or deleted while the caller held it.
    case closed(TopicPartition)
    /// A cleaning round has stopped without losing anything, because the log changed or the round was
    /// cancelled.
    case cleaningAbandoned(String)
    /// The background queue is full, so the log was not synced. Its records may not be on disk.
    case syncRefused(TopicPartition)
    /// The log lacks archived records, and cannot lead until it has installed the archive.
    case awaitsArchive(TopicPartition)
    /// The leader of a standby partition has yet to truncate its log.
    case awaitsTruncation(TopicPartition)
    /// A topic name that cannot be a directory's.
    case invalidTopicName(String)

    package var description: String {
        switch self {
        case .io(let error): error.description
        case .offline(let directory, let cause):
            "log directory \(directory) is offline since \(cause)"
        case .lockedByAnotherProcess(let path):
            "\(path) is held by another process, or is already open in this one: a log directory has one owner at a time"
        case .directoryOfPartition(let path):
            "\(path) is the directory of a partition, not a log directory: name the directory that it "
                + "is in"
        case .unusableDirectory(let path, let reason): "cannot use \(path): \(reason)"
        case .corrupt(let file, let position, let reason):
            "\(file) is damaged at position \(position): \(reason)"
        case .offsetOutOfRange(let requested, let start, let end):
            "offset \(requested) is outside the log, which goes from \(start) to \(end)"
        case .recordBatchTooLarge(let size, let limit):
            "record batch of \(size) bytes, at most \(limit) allowed"
        case .appendTooLarge(let size, let limit):
            "append of \(size) bytes does not fit a segment of \(limit)"
        case .invalidBatch(let error): error.description
        case .offsetsExhausted(let offset): "no room for the batch's offsets after \(offset)"
        case .unexpectedAppendOffset(let expected, let found):
            "batch at offset \(found) where at least \(expected) is expected"
        case .unexpectedEndOffset(let expected, let actual):
            "the log ends at \(actual), not at \(expected) as expected"
        case .outOfOrderSequence(let producer, let expected, let found):
            "producer \(producer) sent sequence number \(found), \(expected) expected"
        case .retryUndecided(let producer):
            "the log is still being searched for this batch of producer \(producer): send it again"
        case .duplicateSequence(let producer):
            "this batch of producer \(producer) was written before, and has been deleted since"
        case .invalidProducerEpoch(let producer, let current, let found):
            "producer \(producer) has epoch \(found), the log has seen \(current)"
        case .notInTransaction(let producer):
            "plain batch of producer \(producer), whose transaction is open"
        case .transactionUnderWay(let partition):
            "a transaction is being committed in log \(partition)"
        case .tooManyTransactions(let limit): "\(limit) transactions are open already"
        case .transactionCoordinatorFenced(let producer, let current, let found):
            "transaction marker for producer \(producer) of coordinator epoch \(found), "
                + "the log has seen \(current)"
        case .logExists(let partition): "log \(partition) already exists"
        case .differsOnlyInCase(let partition, let other):
            "log \(partition) cannot be created: the volume ignores case, so it would replace log "
                + "\(other). Give the topic another name"
        case .noSuchLog(let partition): "no log \(partition)"
        case .closed(let partition): "log \(partition) is closed"
        case .cleaningAbandoned(let reason): "cleaning aborted: \(reason)"
        case .syncRefused(let partition):
            "cannot sync log \(partition): the background queue is full"
        case .awaitsArchive(let partition): "log \(partition) waits to install its archive"
        case .awaitsTruncation(let partition): "log \(partition) is about to be truncated"
        case .invalidTopicName(let name): "topic name \"\(name)\" cannot name a directory"
        }
    }
}

/// Runs `body`. Returns false if it fails because the disk is full.
@discardableResult
func succeedsIfRoom(_ body: () throws(LogError) -> Void) throws(LogError) -> Bool {
    do throws(LogError) {
        try body()
        return true
    } catch {
        guard case .io(let cause) = error, cause.isNoSpace else { throw error }
        return false
    }
}
