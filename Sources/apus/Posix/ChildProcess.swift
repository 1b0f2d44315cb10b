internal import ApusPrimitives
internal import CApusChildren
internal import CApusPlatform

/// A program that this process started. Used by the thread that started it.
final class ChildProcess {
    private let id: CInt
    /// As a shell tells it; nil while it runs.
    private var code: Int32?

    /// Starts a program in the terminal's foreground, with this process' streams.
    ///
    /// - Parameter program: a path, or a name that is looked for on PATH.
    convenience init(_ program: String, _ arguments: [String]) throws(FileError) {
        try self.init(program, arguments, output: -1, errors: -1, isAttendant: false)
    }

    /// Starts a program that is to end with this process, even if that is killed, and not by Ctrl-C.
    ///
    /// - Parameters:
    ///   - output: the file that takes its standard output.
    ///   - errors: the file that takes its standard error.
    convenience init(
        attendant program: String, _ arguments: [String], output: String, errors: String
    ) throws(FileError) {
        let output = try Self.open(output)
        defer { apus_close(output) }
        let errors = try Self.open(errors)
        defer { apus_close(errors) }
        try self.init(program, arguments, output: output, errors: errors, isAttendant: true)
    }

    private init(
        _ program: String, _ arguments: [String], output: CInt, errors: CInt, isAttendant: Bool
    ) throws(FileError) {
        // The copies live until the new process has its own.
        var words: [UnsafeMutablePointer<CChar>?] = unsafe ([program] + arguments).map {
            unsafe apus_copy_text($0)
        }
        unsafe words.append(nil)
        defer { for index in unsafe words.indices { unsafe apus_free(words[index]) } }
        id = try FileError.check(
            unsafe apus_start(program, words, output, errors, isAttendant), "start", program)
    }

    private static func open(_ path: String) throws(FileError) -> CInt {
        try FileError.check(unsafe apus_open(path, APUS_OPEN_OUTPUT), "open", path)
    }

    /// Its exit code, or 128 and the number of the signal that ended it; nil while it runs.
    func exitCode() -> Int32? { reap(waits: false) }

    func send(_ signal: Int32) { if code == nil { apus_signal_child(id, signal) } }

    /// Ends it at once, and returns when it is gone.
    func kill() {
        if code == nil { apus_kill_child(id) }
        while reap(waits: true) == nil {}
    }

    private func reap(waits: Bool) -> Int32? {
        if code == nil, case let found = apus_reap_child(id, waits), found >= 0 { code = found }
        return code
    }
}

/// What a process with children waits for: the end of one, and signals that ask it to stop.
struct ChildSignals: Sendable {
    enum Event: Sendable, Equatable {
        /// A child may have ended.
        case child
        /// - Parameter isFromTerminal: whether each process in the terminal's foreground got it.
        case stop(signal: Int32, isFromTerminal: Bool)
    }

    /// Keeps these signals for `next`. Call it before there are other threads.
    init() { apus_catch_parent_signals() }

    /// The next event; nil if there is none for so long.
    func next(atMost milliseconds: Int64) -> Event? {
        let signal = apus_next_signal(milliseconds)
        if signal.number == 0 { return nil }
        if signal.is_about_child { return .child }
        return .stop(signal: signal.number, isFromTerminal: signal.is_from_terminal)
    }
}
