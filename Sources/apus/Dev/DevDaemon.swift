internal import ApusPrimitives

/// A daemon that `apus dev` has started. It ends with this process at the latest.
struct DevDaemon {
    enum NotStarted: Error {
        case because(String)
        /// A signal came first.
        case stopped(signal: Int32)

        var code: ExitCode {
            switch self {
            case .because: .failed
            case .stopped(let signal): .command(128 + signal)
            }
        }
    }

    private let log: String
    private let process: ChildProcess
    /// The words after "ready" in its first line, each up to its first comma.
    private(set) var announced: [String] = []

    /// Starts the program next to `apus`, or else the one on PATH. Returns when it is ready.
    ///
    /// - Parameters:
    ///   - settings: `key=value`. A later one overrides an earlier one.
    ///   - hidden: variables that it must not see.
    ///   - patience: how many milliseconds it has to become ready; nil for any time.
    init(
        _ name: String, _ settings: [String], in directory: String, log: String,
        hiding hidden: [String] = [],
        patience: Int64? = nil, _ signals: ChildSignals
    ) throws(NotStarted) {
        self.log = log
        let output = "\(directory)/\(name).out"
        do throws(FileError) {
            var command = [name]
            if let beside = PosixProcess.programDirectory().map({ "\($0)/\(name)" }),
                try PosixFileSystem().attributes(beside) != nil
            {
                command = [beside]
            }
            if !hidden.isEmpty { command = ["env"] + hidden.flatMap { ["-u", $0] } + command }
            let arguments = Array(command.dropFirst()) + settings.flatMap { ["--override", $0] }
            process = try ChildProcess(
                attendant: command[0], arguments, output: output, errors: log)
        } catch {
            let isMissing = error.isMissing && error.path == name
            throw .because(
                isMissing ? "there is no \(name) beside apus, and none on PATH" : "\(error)")
        }
        do throws(NotStarted) { announced = try ready(name, in: output, patience, signals) } catch {
            end()
            throw error
        }
    }

    private func ready(
        _ name: String, in output: String, _ patience: Int64?, _ signals: ChildSignals
    )
        throws(NotStarted) -> [String]
    {
        let deadline = patience.map { PosixClock().monotonic().adding(milliseconds: $0) }
        while true {
            let hasEnded = process.exitCode() != nil
            // ready PLAINTEXT://127.0.0.1:9092,… node.id=1 …
            let words = Self.lines(of: output).first?.split(separator: " ")
            if let words, words.count > 1 {
                return words.dropFirst().map { String($0.prefix { $0 != "," }) }
            }
            if hasEnded { throw .because(lastLine) }
            if let deadline, PosixClock().monotonic() > deadline {
                throw .because("\(name) did not become ready: \(lastLine)")
            }
            if case .stop(let signal, _)? = signals.next(atMost: 1) {
                throw .stopped(signal: signal)
            }
        }
    }

    /// Complete lines of a small file; none if it cannot be read.
    private static func lines(of path: String) -> [Substring] {
        let text = (try? PosixFileSystem().readAll(path, limit: 1 << 30))?.text ?? ""
        return text.split(separator: "\n", omittingEmptySubsequences: false).dropLast().filter {
            !$0.isEmpty
        }
    }

    private var lastLine: String { Self.lines(of: log).last.map(String.init) ?? "its log is empty" }

    /// The last line of its log, if it has ended by itself.
    func lastWords() -> String? { process.exitCode() == nil ? nil : lastLine }

    func end() { process.kill() }
}
