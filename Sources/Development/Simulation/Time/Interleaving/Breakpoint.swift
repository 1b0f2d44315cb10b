internal import ApusPrimitives

/// Holds one thread of a process before a lock, until a test lets it go on. Other threads run meanwhile.
///
/// It holds only the first thread that reaches it.
///
/// `@unchecked Sendable`: the variables are touched by the one thread that runs.
final class Breakpoint: @unchecked Sendable {
    /// Gets the lock that a thread is about to take, and the one that it took last in this turn or job.
    typealias Place = (_ next: LockUse, _ last: LockUse?) -> Bool

    private enum State { case armed, holding, released }

    private let process: String
    private let isHere: Place
    private var state = State.armed

    init(in process: String, at place: @escaping Place) {
        (self.process, isHere) = (process, place)
    }

    var isHolding: Bool { state == .holding }

    func release() { state = .released }

    /// Returns whether the calling thread has to wait here.
    func catches(_ process: String, before next: LockUse, after last: LockUse?) -> Bool {
        guard state == .armed, process == self.process, isHere(next, last) else { return false }
        state = .holding
        return true
    }
}
