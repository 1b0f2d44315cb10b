internal import ApusLogEngine
internal import ApusPrimitives

/// How long one call of `LogStore.open` waits for the directory's owner. See `Options.lockTimeout`.
///
/// The caller tries again after each pause, because a wait in the kernel could neither time out nor be cancelled.
struct LockWait: Sendable {
    /// Milliseconds between two attempts.
    static let pauses = Backoff(1...50)

    private static let forOneStore = Duration.seconds(10)
    /// While others take turns. On a slow disk, a queue of brief writers is longer than `forOneStore`.
    private static let forManyStores = Duration.seconds(60)
    /// A store that has only just taken the lock from a broker still looks like that broker.
    private static let forBroker = Duration.milliseconds(250)

    /// The directory, from the root on.
    let path: String
    private let timeout: Duration?
    private let start = SuspendingClock.now

    init(for path: String, timeout: Duration?) throws(LogStoreError) {
        self.path = LogStore.absolute(try StorePath.of(path))
        self.timeout = timeout
    }

    /// Whether to give up, after an attempt has found the directory locked. It reads the disk.
    var isOver: Bool { start.duration(to: .now) >= timeout ?? defaultTimeout }

    /// It goes by the time of the lock file. A store changes that when it takes the lock (`DirectoryClaim`), and
    /// a broker does not.
    var defaultTimeout: Duration {
        if ListedLock.isHeld(at: path + "/" + LogDirectory.lockName) { return .zero }
        guard let taken = modified(LogDirectory.lockName) else { return Self.forOneStore }
        let brokerStarts = [IntactIncarnations.fileName, "meta.properties"].compactMap(modified)
        if brokerStarts.contains(where: { $0 >= taken }) { return Self.forBroker }
        let isOwnerNew = taken.rawValue > LogStore.now - Self.forOneStore.milliseconds
        return isOwnerNew ? Self.forManyStores : Self.forOneStore
    }

    private func modified(_ name: String) -> Timestamp? {
        (try? PosixFileSystem().attributes(path + "/" + name))?.modified
    }
}
