internal import ApusPrimitives

/// What a round of group commit needs from a log. A round calls the methods in the order of their
/// declarations, and syncs files between them with no lock held.
protocol Flushable: AnyObject, Sendable {
    var topicPartition: TopicPartition { get }
    var context: DirectoryContext { get }
    /// The log is closed, or its directory is being renamed.
    var isClosed: Bool { get }

    /// Returns nil if everything is on disk already.
    func planFlush(
        _ depth: CommitDepth, descriptors: Int, defersEpochs: Bool
    ) throws(LogError) -> FlushPlan?
    func stageEpochs() throws(LogError) -> (any File)?
    func installEpochs(isNameSynced: Bool) throws(LogError)
    /// Returns false if the segment may be about to change in another way than by an append. After true,
    /// such a change waits for `Journal.release`.
    func admitToJournal(_ tail: SegmentTail) -> Bool
    /// The plan's files are synced, but their directory is not.
    func noteUnsyncedNames()
    func finish(_ plan: FlushPlan?) throws(LogError) -> CommitProgress
}
