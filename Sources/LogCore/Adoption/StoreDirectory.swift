package import ApusLogEngine
package import ApusPrimitives

/// What any owner of a log directory has to do for a store that may have had it before.
package enum StoreDirectory {
    /// For `LogDirectory.open`. They finish an interrupted backup to the directory, and remove the
    /// `TransactionNote` at a clean stop. They also make the directory private.
    ///
    /// They refuse a store whose restore has not finished, and one that has evicted records.
    package static var hooks: LogDirectory.Hooks { hooks(readsArchive: false) }

    /// - Parameter readsArchive: the owner is a store that can read evicted records.
    static func hooks(readsArchive: Bool) -> LogDirectory.Hooks {
        var hooks = LogDirectory.Hooks()
        hooks.didLock = { (path, files) throws(LogError) in
            makePrivate(path, files)
            try ArchiveLedger.read(in: path, files)?
                .requireUsable(in: path, files, readsArchive: readsArchive)
            try BackupDirectory(path: path, files: files).prepareForOpening()
        }
        hooks.willMarkClean = { (context, logs) throws(LogError) in
            try TransactionNote(context).remove(ifEndedIn: logs)
        }
        return hooks
    }

    /// For a broker's first start on a store. It would begin a partition again, empty, whose directory is missing, and
    /// the store could then no longer tell. It only reads.
    ///
    /// - Parameter paths: the broker's log directories.
    /// - Throws: `damaged`, which names the next step.
    package static func requireAllPartitions(in paths: [String], _ files: any FileSystem)
        throws(LogStoreError)
    {
        func has(_ name: String, in path: String) -> Bool {
            do { return try files.attributes("\(path)/\(name)") != nil } catch { return true }
        }
        for path in paths where !has("meta.properties", in: path) {
            let lines = (try? TopicCatalog.read(in: path, files).lines) ?? []
            for line in lines where line.state == .live && line.cluster == nil {
                for id in line.partitions(in: 0..<line.partitions)
                where !paths.contains(where: { has("\(id)", in: $0) }) {
                    throw .damagedPartition(
                        file: "\(path)/\(id)", position: 0,
                        reason: "the directory of this partition of the embedded store is missing")
                }
            }
        }
    }

    /// Commits or aborts each unfinished transaction of a store. That is on disk when this returns.
    ///
    /// If `__cursors` is damaged, the decisions are unknown. The transactions then stay open, and readers
    /// stop before them.
    ///
    /// - Precondition: nobody uses the directory yet.
    /// - Throws: `storageFull`, `offline`, `io`: they have not all ended.
    package static func endTransactions(in directory: LogDirectory) throws(LogStoreError) {
        let (context, note) = (directory.context, TransactionNote(directory.context))
        do throws(LogError) {
            guard try note.exists else { return }
        } catch {
            throw LogStoreError(error)
        }
        let gate = TransactionGate()
        let partitions = directory.logs.map { PartitionCore($0, clock: context.world.clock, gate) }
        do throws(LogStoreError) {
            try UnfinishedTransactions(partitions).end()
        } catch {
            guard case .damaged = error else { throw error }
            return context.world.log(
                .error,
                "transactions of the embedded store in \(directory.path) stay unfinished: \(error)")
        }
        // A log may have an open transaction once its files are back.
        if context.refusesLoss, !directory.logs(where: \.isDamaged).isEmpty { return }
        do throws(LogError) {
            try note.remove(ifEndedIn: directory.logs.filter(\.isOpen))
            try context.synchronizeNames(in: directory.path)
        } catch {
            throw LogStoreError(error)
        }
    }
}
