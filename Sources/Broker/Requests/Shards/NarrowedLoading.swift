internal import ApusPrimitives

/// Background work for coordinators, which leaves one thread of the loading lane to others.
///
/// An election has coordinators load their partitions, which may take minutes. The same election has followers
/// truncate on that lane, and writes wait for those.
///
/// A job that finds too many others running gives its thread back, and one of those runs it afterwards.
final class NarrowedLoading: BackgroundWork {
    private typealias Job = @Sendable () -> Void
    private struct State {
        var running = 0
        var waiting = Queue<Job>()
    }

    private static let width = BackgroundLane.loading.threadCount - 1
    /// Jobs that may wait. More are refused, as by a full lane.
    private static let limit = 4096

    private let inner: any BackgroundWork
    private let state = Guarded(State())

    init(_ inner: any BackgroundWork) { self.inner = inner }

    func submit(to lane: BackgroundLane, _ job: @escaping @Sendable () -> Void) -> Bool {
        guard lane == .loading else { return inner.submit(to: lane, job) }
        return state.withLock { $0.waiting.count < Self.limit }
            && inner.submit(to: lane) { [self] in run(job) }
    }

    func concurrently(_ count: Int, _ body: @Sendable (Int) -> Void) {
        inner.concurrently(count, body)
    }

    private func run(_ first: @escaping Job) {
        var next = state.withLock { state -> Job? in
            guard state.running < Self.width else {
                state.waiting.append(first)
                return nil
            }
            state.running += 1
            return first
        }
        while let job = next {
            job()
            next = state.withLock { state in
                if state.waiting.isEmpty { state.running -= 1 }
                return state.waiting.popFirst()
            }
        }
    }
}

extension World {
    /// This world, with its background work narrowed by `NarrowedLoading`.
    var withNarrowedLoading: World {
        World(
            clock: clock, random: random, files: files, background: NarrowedLoading(background),
            log: log)
    }
}
