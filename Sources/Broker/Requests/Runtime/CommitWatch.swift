internal import ApusPrimitives
internal import ApusWireProtocol

/// Tells a reset of offsets from a consumer's progress, although both are commits without a member. Performs no I/O.
///
/// A commit is progress if its connection has lately committed each of its partitions for that group, at no higher offset.
/// Reading is enough to commit, so each client has an allowance for its events, or it could push all others out of the topic.
struct CommitWatch {
    private struct Reader: Hashable {
        let connection: UInt64
        let group: ExactString
    }

    private struct Progress {
        var time: MonotonicTime
        /// By a hash of the topic, plus the partition.
        var offsets: [Int: Int64] = [:]
    }

    /// After this pause, a commit is a reset again.
    private static let pauseMilliseconds: Int64 = 60_000
    /// Partitions that are remembered. A commit in a further one counts as a reset.
    private static let partitionLimit = 200_000
    /// An event counts as so many more changes than it lists.
    private static let eventCost = 3

    private var readers: [Reader: Progress] = [:]
    private var partitionCount = 0
    private var nextSweep = MonotonicTime(nanoseconds: .min)
    private var changes = AuditAllowance(20_000, clientLimit: 10_000)

    /// Remembers the offsets if it is.
    mutating func isProgress(
        _ commit: OffsetCommitRequest, on connection: UInt64, at now: MonotonicTime
    ) -> Bool {
        guard
            let index = readers.index(
                forKey: Reader(connection: connection, group: commit.groupId.exact)),
            now.milliseconds(since: readers.values[index].time) < Self.pauseMilliseconds
        else { return false }
        for topic in commit.topics {
            let base = Self.hash(of: topic)
            for part in topic.partitions {
                let key = base &+ Int(part.partitionIndex)
                guard let last = readers.values[index].offsets[key], last <= part.committedOffset
                else { return false }
                readers.values[index].offsets[key] = part.committedOffset
            }
        }
        readers.values[index].time = now
        return true
    }

    /// For a commit that was no progress.
    ///
    /// - Parameter mayGoOn: false if it has failed, or is an admin client's. It then hides no later one.
    mutating func note(
        _ commit: OffsetCommitRequest, mayGoOn: Bool, on connection: UInt64,
        at now: MonotonicTime
    ) {
        if now >= nextSweep {
            readers = readers.filter {
                now.milliseconds(since: $0.value.time) < Self.pauseMilliseconds
            }
            partitionCount = readers.values.reduce(0) { $0 + $1.offsets.count }
            nextSweep = now.adding(milliseconds: Self.pauseMilliseconds)
        }
        let reader = Reader(connection: connection, group: commit.groupId.exact)
        var progress = readers.removeValue(forKey: reader) ?? Progress(time: now)
        partitionCount -= progress.offsets.count
        guard mayGoOn, commit.groupId.utf8.count <= 512 else { return }
        for topic in commit.topics {
            let base = Self.hash(of: topic)
            for part in topic.partitions
            where partitionCount + progress.offsets.count < Self.partitionLimit {
                progress.offsets[base &+ Int(part.partitionIndex)] = part.committedOffset
            }
        }
        progress.time = now
        partitionCount += progress.offsets.count
        if !progress.offsets.isEmpty { readers[reader] = progress }
    }

    /// Returns whether the client's allowance covers an event that lists the commit.
    mutating func spend(on commit: OffsetCommitRequest, of client: String, at now: MonotonicTime)
        -> Bool
    {
        let count = commit.topics.reduce(Self.eventCost) { $0 + $1.partitions.count }
        return changes.spend(count, of: client, at: now)
    }

    private static func hash(of topic: OffsetCommitRequest.OffsetCommitRequestTopic) -> Int {
        topic.name.isEmpty ? topic.topicId.hashValue : topic.name.exact.hashValue
    }
}
