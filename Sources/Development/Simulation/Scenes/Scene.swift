internal import ApusNetworking
internal import ApusPrimitives

/// What is simulated, and the time in which it happens. Used by one thread.
package protocol Scene: AnyObject {
    var agenda: Agenda { get }
    var judge: Judge { get }
    /// Called after each thing that happens while time passes.
    func somethingHappened()
}

/// A scene with clients that speak to servers.
package protocol ClientScene: Scene {
    /// The machine of the clients.
    var clients: SimulatedNetwork { get }
}

extension ClientScene {
    /// Runs `body` on the clients' loop.
    func onLoop(_ body: @escaping @Sendable () -> Void) { clients.loops[0].execute(body) }
}

extension Scene {
    /// Lets happen what does until `limit`, or until `isDone`. Throws the first thing that was
    /// illegal.
    func drive(until limit: MonotonicTime, or isDone: () -> Bool = { false }) throws(Violation) {
        agenda.run(until: limit) {
            somethingHappened()
            return judge.violation != nil || isDone()
        }
        try requireLegal()
    }

    /// Throws what was illegal, if something was.
    func requireLegal() throws(Violation) {
        if let violation = judge.violation { throw Violation(violation) }
    }

    package func pass(milliseconds: Int64) throws(Violation) {
        try drive(until: agenda.now.adding(milliseconds: milliseconds))
    }

    /// Lets happen what does until `isDone`, which it has to be within so many milliseconds.
    package func within(
        _ milliseconds: Int64, _ what: @autoclosure () -> String, _ isDone: () -> Bool
    ) throws(Violation) {
        try drive(until: agenda.now.adding(milliseconds: milliseconds), or: isDone)
        if isDone() { return }
        judge.accuse("not within \(milliseconds) ms: \(what())")
        try requireLegal()
    }
}
