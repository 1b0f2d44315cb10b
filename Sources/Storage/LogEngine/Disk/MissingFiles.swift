internal import ApusPrimitives
internal import Synchronization

/// The logs of a broker's directory whose files may have been removed or truncated by hand.
///
/// Inputs: calls that met such a file, and the periodic comparison. Effects: the observer has the suspects compared
/// with their files (`Log.adoptFileChanges`), and a log whose write has failed is interrupted at its next call.
///
/// Bound: one entry of each kind for each log.
struct MissingFiles: Sendable {
    var suspects: Set<TopicPartition> = []
    /// By the log's directory, because a copy has the partition of its original.
    var failedWrites: [String: FileError] = [:]
    /// The logs that the periodic comparison has yet to visit in this round.
    var unvisited: [TopicPartition] = []
    /// The directory's `IntactIncarnations` were removed for an interrupted log.
    var hasForgottenIncarnations = false
    var observer: @Sendable () -> Void = {}
}

extension DirectoryContext {
    /// A broker's directory. Its logs go on after a loss, and are repaired while they are open.
    var repairsLogs: Bool { inventory != nil && !refusesLoss }

    /// A store's directory. It has no replica, so a log that lacks records counts as damaged.
    package var refusesLoss: Bool { inventory?.lossAdvice != nil }

    /// The file that lists the logs which have on disk all that their broker has confirmed.
    static let syncedLogsName = "apus-synced"

    /// Has the log compared with its files soon. It may be called under a log's lock.
    func suspect(_ partition: TopicPartition) {
        missingFiles.withLock { $0.suspects.insert(partition).inserted ? $0.observer : nil }?()
    }

    /// Returns true if the error is about a missing or truncated file of one log, which is then under suspicion.
    /// It returns false if the whole log directory has vanished.
    ///
    /// - Parameter isWrite: the failed call may have left its work half done.
    func blameLog(for error: FileError, isWrite: Bool) -> Bool {
        guard repairsLogs, error.isMissingOrShort, error.path.hasPrefix(path + "/") else {
            return false
        }
        let name = String(error.path.dropFirst(path.count + 1).prefix { $0 != "/" })
        var partition: TopicPartition?
        switch PartitionDirectoryName(name) {
        case .live(let id) where LogInventory.covers(id): partition = id
        case .deleted where name.hasSuffix("-future"): break
        case .live, .deleted, .other: return false
        }
        guard isPresent else { return false }
        if isWrite {
            missingFiles.withLock { state in
                state.failedWrites[path + "/" + name] = error
                hasFailedWrites.store(true, ordering: .releasing)
            }
        }
        if let partition { suspect(partition) }
        return true
    }

    /// The write that has failed in a log's directory since the last call.
    func takeFailedWrite(in directory: String) -> FileError? {
        guard hasFailedWrites.load(ordering: .acquiring) else { return nil }
        return missingFiles.withLock { state in
            let error = state.failedWrites.removeValue(forKey: directory)
            hasFailedWrites.store(!state.failedWrites.isEmpty, ordering: .releasing)
            return error
        }
    }

    /// Has the next start count as one after a power cut, until `LogDirectory.resume`.
    func forgetIncarnations() {
        try? world.files.remove(path + "/" + IntactIncarnations.fileName)
        missingFiles.withLock { $0.hasForgottenIncarnations = true }
    }

    /// Whether a broker's log directory is still there. Blocks.
    var isPresent: Bool { (try? world.files.attributes(path + "/meta.properties")) != nil }
}

extension FileError {
    var isMissingOrShort: Bool { isMissing || code == FileError.shortRead }
}
