internal import ApusConnectData
internal import ApusPrimitives

/// Tells a session's long statement from a lost server. Only the session's thread uses it.
///
/// A statement has no deadline, because an honest one may take hours. The server must give a sign of life instead: it sends or
/// takes bytes, or it says on a second connection that the session's process is at work. Only the time in which the session
/// waits counts.
struct SilenceWatch {
    private static let askMilliseconds: Int64 = 10_000
    private static let lostMilliseconds: Int64 = 30_000

    let process: ServerProcess
    private let address: String
    private let clock: any Clock
    private let stall: ConnectorStall
    /// These are milliseconds since the last whole response, the last sign of life, and the last question or byte.
    private var unanswered: Int64 = 0
    private var lifeless: Int64 = 0
    private var unasked: Int64 = 0
    /// nil if bytes have moved since the last question.
    private var finding: ServerProcess.Finding?

    init(_ process: ServerProcess, address: String, clock: any Clock, stall: ConnectorStall) {
        self.process = process
        self.address = address
        self.clock = clock
        self.stall = stall
    }

    /// A result or a message has arrived whole.
    mutating func noteResponse() {
        if isStalled { stall.show(nil) }
        unanswered = 0
        noteBytes()
    }

    /// Throws if the server is lost. It may block for as long as a second connection takes.
    mutating func noteWait(milliseconds: Int64, hasMovedBytes: Bool) throws {
        pass(milliseconds)
        if hasMovedBytes { noteBytes() }
        // This comes before the question, so that a response which arrives during one is seen first.
        if lifeless >= Self.lostMilliseconds, let finding {
            if finding == .waitingForClient { process.end() }
            throw PostgresError(
                message: "no response in \(Self.lostMilliseconds / 1000) s: \(reason)",
                isSilence: true)
        }
        if unasked >= Self.askMilliseconds { try ask() }
        if isStalled { stall.show("PostgreSQL at \(address): \(reason)") }
    }

    private var isStalled: Bool { unanswered >= ConnectorWaits.patienceMilliseconds }

    private var reason: String {
        switch finding {
        case nil: "the connection is slow"
        case .working?: "it is still working on a statement"
        case .locked(let holders)?: "a statement needs a lock that the process \(holders) holds"
        case .waitingForClient?: "the server is up, but the connection to it carries nothing"
        case .gone?: "the server no longer has the connection's process"
        case .silent?: "the server does not respond to a new connection either"
        case .unknown(let why)?: "it is silent, and cannot be asked why: \(why)"
        }
    }

    private mutating func pass(_ milliseconds: Int64) {
        unanswered += milliseconds
        lifeless += milliseconds
        unasked += milliseconds
    }

    private mutating func noteBytes() {
        lifeless = 0
        unasked = 0
        finding = nil
    }

    private mutating func ask() throws {
        let began = clock.monotonic()
        let found = try process.find()
        finding = found
        unasked = 0
        pass(clock.monotonic().milliseconds(since: began))
        // A server that has no connection to spare may well be working, so only a finding against it counts.
        if ![.waitingForClient, .gone, .silent].contains(found) { lifeless = 0 }
    }
}
