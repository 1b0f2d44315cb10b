internal import ApusLogEngine
internal import ApusPrimitives

/// The file `apus-transactions`, which says that a store's transactions may be unfinished.
///
/// It exists from before a store's first transaction until all of them have ended on disk. Without it, an
/// opening ends nothing: a follower's log may also end within such a transaction, whose marker it has yet
/// to fetch.
struct TransactionNote {
    private let context: DirectoryContext

    init(_ context: DirectoryContext) { self.context = context }

    private var path: String { context.path + "/apus-transactions" }

    var exists: Bool {
        get throws(LogError) {
            try context.reading { () throws(FileError) in try context.files.attributes(path) != nil
            }
        }
    }

    /// The note is on disk when this returns.
    func write() throws(LogStoreError) {
        do throws(LogError) {
            try context.writing { () throws(FileError) in
                try context.files.replaceDurably(
                    path, with: Bytes("apus-transactions 1\n"), directory: context.path)
            }
        } catch {
            throw LogStoreError(error)
        }
    }

    /// Removes the note, unless one of the logs has an open transaction. That is durable with the
    /// directory's next sync.
    ///
    /// - Precondition: everything in the logs is on disk.
    func remove(ifEndedIn logs: [Log]) throws(LogError) {
        guard try exists else { return }
        for log in logs where try log.transactionStart(of: .embeddedStore) != nil { return }
        try context.committing { () throws(FileError) in try context.files.remove(path) }
    }
}
