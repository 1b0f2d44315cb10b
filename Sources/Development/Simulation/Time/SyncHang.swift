/// Holds every thread of a process that syncs one file. Threads must be interleaved, because they stop inside the call.
final class SyncHang: Sendable {
    /// A thread has been held.
    let hasCaught = Flag()
    /// The threads go on when this is set.
    let end = Flag()
    let path: String

    init(path: String) { self.path = path }
}
