internal import CApusPlatform
internal import Glibc

/// A program that this process started. Used by the thread that started it.
public final class ChildProcess {
    private let id: pid_t
    /// As a shell tells it; nil while it runs.
    private var code: Int32?

    /// Starts a program in the terminal's foreground, with this process' streams.
    ///
    /// - Parameter program: a path, or a name that is looked for on PATH.
    public convenience init(_ program: String, _ arguments: [String]) throws(FileError) {
        try self.init(program, arguments, output: -1, errors: -1, isAttendant: false)
    }

    /// Starts a program that is to end with this process, even if that is killed, and not by Ctrl-C.
    ///
    /// - Parameters:
    ///   - output: the file that takes its standard output.
    ///   - errors: the file that takes its standard error.
    public convenience init(
        attendant program: String, _ arguments: [String], output: String, errors: String
    ) throws(FileError) {
        let output = try Self.open(output)
        defer { close(output) }
        let errors = try Self.open(errors)
        defer { close(errors) }
        try self.init(program, arguments, output: output, errors: errors, isAttendant: true)
    }

    private init(
        _ program: String, _ arguments: [String], output: CInt, errors: CInt, isAttendant: Bool
    ) throws(FileError) {
        // Where children are ignored, the system forgets how they ended.
        signal(SIGCHLD, SIG_DFL)
        // The copies live until the new process has its own.
        var words: [UnsafeMutablePointer<CChar>?] = unsafe ([program] + arguments).map {
            unsafe strdup($0)
        }
        unsafe words.append(nil)
        defer { for index in unsafe words.indices { unsafe free(words[index]) } }
        id = unsafe apus_start(program, words, output, errors, isAttendant ? 1 : 0)
        guard id > 0 else { throw .last("start", program) }
    }

    private static func open(_ path: String) throws(FileError) -> CInt {
        let descriptor = unsafe Glibc.open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o644)
        guard descriptor >= 0 else { throw .last("open", path) }
        return descriptor
    }

    /// Its exit code, or 128 and the number of the signal that ended it; nil while it runs.
    public func exitCode() -> Int32? { reap(WNOHANG) }

    public func send(_ signal: Int32) { if code == nil { Glibc.kill(id, signal) } }

    /// Ends it at once, and returns when it is gone.
    public func kill() {
        send(SIGKILL)
        while reap(0) == nil {}
    }

    private func reap(_ flags: CInt) -> Int32? {
        if let code { return code }
        var status: CInt = 0
        guard unsafe waitpid(id, &status, flags) == id else { return nil }
        let signal = status & 0x7f
        code = signal == 0 ? status >> 8 & 0xff : 128 + signal
        return code
    }
}

/// What a process with children waits for: the end of one, and signals that ask it to stop.
public struct ChildSignals: Sendable {
    public enum Event: Sendable, Equatable {
        /// A child may have ended.
        case child
        /// - Parameter isFromTerminal: whether each process in the terminal's foreground got it.
        case stop(signal: Int32, isFromTerminal: Bool)
    }

    /// Blocks these signals in this thread and all that it starts later.
    public init() {
        var set = Self.set
        unsafe pthread_sigmask(SIG_BLOCK, &set, nil)
    }

    /// The next event; nil if there is none for so long.
    public func next(atMost milliseconds: Int64) -> Event? {
        var set = Self.set
        var information = unsafe siginfo_t()
        var time = timespec(
            tv_sec: Int(milliseconds / 1000), tv_nsec: Int(milliseconds % 1000) * 1_000_000)
        let signal = unsafe sigtimedwait(&set, &information, &time)
        guard signal > 0 else { return nil }
        if signal == SIGCHLD { return .child }
        // SI_KERNEL, which Swift does not see.
        return .stop(signal: signal, isFromTerminal: unsafe information.si_code == 0x80)
    }

    private static var set: sigset_t {
        var set = sigset_t()
        unsafe sigemptyset(&set)
        for signal in [SIGCHLD, SIGINT, SIGTERM, SIGHUP, SIGQUIT] { unsafe sigaddset(&set, signal) }
        return set
    }
}

extension PosixProcess {
    /// A variable of the environment; nil where it is not set.
    public static func variable(_ name: String) -> String? {
        unsafe getenv(name).map { unsafe String(cString: $0) }
    }

    /// Sets a variable for this process and those that it starts. Called while it has one thread.
    public static func setVariable(_ name: String, to value: String) {
        unsafe setenv(name, value, 1)
    }

    /// The directory of this program's own file; nil where it cannot be told.
    public static func programDirectory() -> String? {
        guard let path = unsafe apus_program_path(), let real = unsafe realpath(path, nil) else {
            return nil
        }
        defer { unsafe free(real) }
        let parts = unsafe String(cString: real).split(separator: "/").dropLast()
        return "/" + parts.joined(separator: "/")
    }
}
