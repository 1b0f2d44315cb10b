internal import ApusLogEngine
internal import ApusPrimitives

// The public declarations say `throws`, not `throws(LogStoreError)`: Swift 6.3.1 crashes while it
// compiles a `do` that catches some cases of a typed error in a function with a `??` or a `!`.

/// Why a store refused or could not do something. `"\(error)"` is a sentence for a log line.
///
/// All errors of this module are of this type, but for the `CancellationError` of a
/// cancelled task, and the `CodecError` of typed records:
///
///     do {
///         try account.append("-20", expectedEndOffset: end)
///     } catch LogStoreError.unexpectedEndOffset(_, let actual) {
///         print("look again, from \(end) to \(actual)")
///     }
#if hasAttribute(nonexhaustive)
@nonexhaustive(warn)
#endif
public enum LogStoreError: Error, Sendable, Hashable {
    // MARK: What the caller can mend

    /// Another process has the directory open, or another `LogStore` of this one. A directory has
    /// one owner at a time.
    case locked(path: String)
    /// The store was closed. A call that was under way at that moment may have taken effect.
    case closed
    /// There is no topic of that name, or it was deleted while the caller held it.
    case unknownTopic(String)
    /// A topic of that name is there already.
    case topicExists(String)
    /// Names have 1 to 249 of the characters `a-z A-Z 0-9 . _ -` and are neither `.` nor `..`;
    /// those that begin with `__` are the store's own.
    case invalidTopicName(String)
    /// The same rule as for topics.
    case invalidCursorName(String)
    /// A setting is out of its range; the text says which, and the range.
    case invalidSettings(String)
    /// The topic's partitions go from 0 to `count - 1`.
    case partitionOutOfRange(topic: String, partition: Int, count: Int)
    /// The partition holds the offsets from `start` up to, not including, `end`. Records below
    /// `start` went by retention or `deleteRecords`.
    case offsetOutOfRange(requested: Int64, start: Int64, end: Int64)
    /// Somebody else appended first: the partition ends at `actual`, not at `expected`. Nothing was
    /// appended. After an append with `ifUnchanged`, both are the `KeyVersion.endOffset` of its key.
    case unexpectedEndOffset(expected: Int64, actual: Int64)
    /// A batch with just this record has `size` bytes, and `TopicSettings.maximumBatchBytes` allows
    /// `limit`. Nothing was appended.
    case recordTooLarge(size: Int, limit: Int)
    /// The records of one append to one partition are one batch, which got to `size` bytes when
    /// `limit` was reached: `TopicSettings.maximumBatchBytes`, or `segmentBytes`. Nothing was appended
    /// there. Several appends take what one does not.
    case appendTooLarge(size: Int, limit: Int)
    /// In a compacted topic each record has a key. Nothing was appended.
    case keyRequired(topic: String)
    /// The store keeps no more cursor positions than `limit` in all.
    case tooManyCursors(limit: Int)
    /// The directory is that of a broker in a cluster, so it can only be read. Nothing has changed. See
    /// `LogStore.detach`.
    case belongsToCluster(path: String)

    // MARK: What the machine did

    /// The disk is full. Nothing has changed, and the store goes on when there is room.
    case storageFull(path: String)
    /// The call failed after it had changed something. `cause` says why, and is usually `storageFull`.
    ///
    /// - After an append, the records in `appended` are in the log and readers see them. They may not be
    ///   on disk yet. The other records were not appended.
    /// - After a transaction, readers see nothing of it. But if the store is closed or dies before its
    ///   next transaction or cursor commit succeeds, the next opening may commit all of it.
    /// - After any other call, the change may be in effect and may not be on disk. Repeating it is safe.
    indirect case incomplete(appended: [Appended], cause: LogStoreError)
    /// Bytes on the disk are not what was written. Nothing was cut; other partitions go on.
    case damaged(file: String, position: Int, reason: String)
    /// An earlier write or sync failed, so nobody knows what is on the disk: nothing is accepted
    /// any more. Close the store, repair the disk, open again. It is also thrown once the store's
    /// directory has been removed or replaced.
    case offline(path: String, reason: String)
    /// Another call to the file system failed. A change to a topic or its settings may be on disk all the
    /// same: the next opening shows it.
    ///
    /// It is also thrown if the library of a compression codec is missing. `reason` then says what to
    /// install.
    case io(path: String, reason: String)
}

extension LogStoreError: CustomStringConvertible {
    /// A sentence that says what was expected, what was found, and where.
    public var description: String {
        switch self {
        case .locked(let path):
            "\(path) is open in another process, or in another LogStore of this one: only "
                + "one can open it at a time"
        case .closed: "the store is closed"
        case .unknownTopic(let name): "there is no topic \"\(name)\""
        case .topicExists(let name): "topic \"\(name)\" exists already"
        case .invalidTopicName(let name): "topic name \"\(name)\" \(Self.nameRule)"
        case .invalidCursorName(let name): "cursor name \"\(name)\" \(Self.nameRule)"
        case .invalidSettings(let reason): reason
        case .partitionOutOfRange(let topic, let partition, let count):
            "topic \"\(topic)\" has no partition \(partition): it has \(count), numbered from 0"
        case .offsetOutOfRange(let requested, let start, let end):
            "offset \(requested) is outside the partition, which goes from \(start) to \(end): "
                + "read from an offset in that range, or reset the cursor to one"
        case .unexpectedEndOffset(let expected, let actual):
            "the partition or key ends at \(actual), not at \(expected): another writer appended "
                + "first"
        case .recordTooLarge(let size, let limit):
            "a record needs a batch of \(size) bytes, but the limit is \(limit): raise the "
                + "topic's maximumBatchBytes"
        case .appendTooLarge(let size, let limit):
            "the append needs a batch of \(size) bytes or more in one partition, but the "
                + "limit is \(limit): append fewer records at a time, or raise the topic's "
                + "maximumBatchBytes and segmentBytes"
        case .keyRequired(let topic):
            "topic \"\(topic)\" is compacted: each of its records must have a key"
        case .tooManyCursors(let limit):
            "the store has reached its limit of \(limit) cursor positions"
        case .belongsToCluster(let path):
            "\(path) belongs to a broker that may have replicas elsewhere, so a store can only read "
                + "it: write through the cluster, or take it out for good with LogStore.detach"
        case .storageFull(let path): "no space is left for \(path)"
        case .incomplete(let appended, let cause):
            appended.isEmpty
                ? "the change may have taken effect, but could not be finished: \(cause)"
                : "\(appended.reduce(0) { $0 + $1.offsets.count }) records were appended, but the "
                    + "append could not be finished: \(cause)"
        case .damaged(let file, let position, let reason):
            "\(file) is damaged at position \(position): \(reason)"
        case .offline(let path, let reason): "\(path) is offline since \(reason)"
        case .io(_, let reason): reason
        }
    }

    private static let nameRule =
        "must be 1 to 249 of a-z A-Z 0-9 . _ - and neither \".\" nor \"..\", nor begin with \"__\""
}

extension LogStoreError {
    /// - Parameter topic: whose log refused.
    init(_ error: LogError, topic: String = "") {
        switch error {
        case .io(let failure): self.init(failure)
        case .offline(let path, let cause): self = .offline(path: path, reason: cause.description)
        case .lockedByAnotherProcess(let path): self = .locked(path: path)
        case .directoryOfPartition(let path), .unusableDirectory(let path, _):
            self = .io(path: path, reason: error.description)
        case .corrupt(let file, let position, let reason):
            self = .damaged(file: file, position: position, reason: reason)
        case .offsetOutOfRange(let requested, let start, let end):
            self = .offsetOutOfRange(
                requested: requested.rawValue, start: start.rawValue, end: end.rawValue)
        case .unexpectedEndOffset(let expected, let actual):
            self = .unexpectedEndOffset(expected: expected.rawValue, actual: actual.rawValue)
        case .recordBatchTooLarge(let size, let limit):
            self = .recordTooLarge(size: size, limit: limit)
        case .appendTooLarge(let size, let limit):
            self = .appendTooLarge(size: size, limit: limit)
        case .logExists: self = .topicExists(topic)
        case .noSuchLog, .closed: self = .unknownTopic(topic)
        case .invalidTopicName(let name): self = .invalidTopicName(name)
        // What a store does not ask of its logs.
        default:
            self = .io(path: topic, reason: error.description)
        }
    }

    /// This error, for a call that has already changed something.
    func afterChange(appending appended: [Appended] = []) -> LogStoreError {
        switch self {
        // These do not claim that nothing has changed, and no later call succeeds on that topic.
        case .offline, .closed, .unknownTopic, .incomplete: self
        default: .incomplete(appended: appended, cause: self)
        }
    }

    init(_ error: FileError) {
        self =
            error.isNoSpace
            ? .storageFull(path: error.path) : .io(path: error.path, reason: error.description)
    }
}

/// Runs the steps of a call that follow its change, so that their errors do not deny that change.
func finishingChange(
    appending appended: [Appended] = [], _ steps: () throws(LogStoreError) -> Void
) throws(LogStoreError) {
    do throws(LogStoreError) { try steps() } catch { throw error.afterChange(appending: appended) }
}

/// Runs `body`, whose file errors become the store's.
func translatingErrors<Success>(_ body: () throws -> Success) throws -> Success {
    do { return try body() } catch let error as FileError { throw LogStoreError(error) }
}
