import ApusPrimitives
import Synchronization

/// The machine's background threads, which take no jobs in some lanes when a test says so.
final class CrowdedBackground: BackgroundWork {
    private let inner = BackgroundThreads()
    private let full = Mutex<Set<BackgroundLane>>([])

    /// From here on there is no room in these lanes, and in all others there is.
    func refuse(_ lanes: [BackgroundLane]) { full.withLock { $0 = Set(lanes) } }

    func submit(to lane: BackgroundLane, _ job: @escaping @Sendable () -> Void) -> Bool {
        full.withLock { $0.contains(lane) } ? false : inner.submit(to: lane, job)
    }
}
