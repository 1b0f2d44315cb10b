package import ApusPrimitives
internal import Synchronization

/// One run of a process, from its start to its end: what it left on the agenda does nothing after.
package final class Lifetime: Sendable {
    private let isEnded = Atomic<Bool>(false)
    /// Nanoseconds of the monotonic clock.
    private let resumption = Atomic<Int64>(0)
    private let hasPower: @Sendable () -> Bool
    let diskHang = DiskHang()
    /// nil if turns and jobs run whole.
    let interleaving: Interleaving?

    /// - Parameter hasPower: false from the moment on at which the machine goes dark.
    package init(hasPower: @escaping @Sendable () -> Bool = { true }) {
        self.hasPower = hasPower
        interleaving = nil
    }

    init(interleavedBy interleaving: Interleaving?) {
        hasPower = { true }
        self.interleaving = interleaving
        interleaving?.lifetime = self
    }

    /// Runs a turn or job of the process on its own time, and returns when it ends.
    ///
    /// If it sleeps in the middle, the result is nil and the caller must return at once. The agenda then calls
    /// `continuation` at its end.
    ///
    /// - Parameter lane: nil for a turn.
    func perform(
        on clock: SimulatedClock, in lane: BackgroundLane? = nil, _ body: () -> Void,
        ifItSleeps continuation: @escaping Agenda.Job
    ) -> MonotonicTime? {
        guard let interleaving else { return clock.onOwnTime(body) }
        return interleaving.perform(in: lane, body, then: continuation)
    }

    package func end() {
        isEnded.store(true, ordering: .relaxed)
        diskHang.abandon()
    }

    /// The process does nothing until then. Its machine takes what is sent to it.
    package func pause(until time: MonotonicTime) {
        resumption.store(time.nanoseconds, ordering: .relaxed)
    }

    /// When the process goes on; nil where it runs.
    func resumption(at now: MonotonicTime) -> MonotonicTime? {
        let time = MonotonicTime(nanoseconds: resumption.load(ordering: .relaxed))
        return time > now && !isOver ? time : nil
    }

    /// The process is gone, whether or not its machine has power.
    package var hasEnded: Bool { isEnded.load(ordering: .relaxed) }

    package var isOver: Bool { isEnded.load(ordering: .relaxed) || !hasPower() }
}
