internal import ApusMetadata
internal import ApusPrimitives
package import ApusReplication
internal import Synchronization

/// Whether fetches may wait for records: until the broker stops.
///
/// Callable from any thread.
package final class LongPolls: Sendable {
    private let view: CurrentView
    private let ended = Atomic<Bool>(false)
    private let observers = Guarded<[@Sendable () -> Void]>([])

    /// - Parameter view: has the partitions that fetches wait for.
    package init(_ view: CurrentView) { self.view = view }

    /// True once nobody is to wait any more.
    var haveEnded: Bool { ended.load(ordering: .acquiring) }

    /// Calls `body` in `end`, once `haveEnded` is true.
    func whenEnded(_ body: @escaping @Sendable () -> Void) {
        observers.withLock { $0.append(body) }
    }

    /// Has every fetch that waits answered with what there is, and so each that comes later.
    ///
    /// None is missed: who parks with a partition only after its waiters were woken here reads
    /// `haveEnded` after that.
    package func end() {
        ended.store(true, ordering: .releasing)
        let now = view.now
        for topic in now.image.topicsByName {
            for partition in now.partitions(of: topic.name) { partition?.wakeAll() }
        }
        for body in observers.withLock({ exchange(&$0, with: []) }) { body() }
    }
}
