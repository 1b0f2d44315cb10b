internal import ApusPrimitives

/// A broker that lives as long as one command, on a free port, in a directory that goes with it.
struct DevBroker {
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

    /// What a test wants that Kafka does not do by itself: a new group reads at once.
    private static let settings = [
        "listeners=PLAINTEXT://127.0.0.1:0", "group.initial.rebalance.delay.ms=0",
    ]

    private let directory: String
    private let log: String
    private let process: ChildProcess
    /// `HOST:PORT`, once it serves.
    private var address = ""

    /// Returns when it serves.
    ///
    /// - Parameters:
    ///   - settings: `key=value`, counting over those that it has by itself.
    ///   - log: a file that stays; nil for one that goes with the broker.
    init(_ settings: [String], log: String?, _ signals: ChildSignals) throws(NotStarted) {
        let parent = PosixProcess.variable("TMPDIR") ?? "/tmp"
        directory = "\(parent)/apus-dev-\(UUID128.random(PosixRandom()))"
        self.log = log ?? "\(directory)/log"
        do throws(FileError) {
            try PosixFileSystem().createDirectory(directory)
            process = try Self.start(directory, settings, log: self.log)
        } catch {
            PosixFileSystem().removeTree(directory)
            throw .because(
                error.isMissing && error.path == "brokerd"
                    ? "there is no brokerd beside apus, and none on PATH" : "\(error)")
        }
        do throws(NotStarted) { address = try served(signals) } catch {
            end()
            throw error
        }
    }

    private static func start(
        _ directory: String, _ settings: [String], log: String
    ) throws(FileError) -> ChildProcess {
        var program = "brokerd"
        if let beside = PosixProcess.programDirectory().map({ "\($0)/brokerd" }),
            try PosixFileSystem().attributes(beside) != nil
        {
            program = beside
        }
        let all = ["log.dirs=\(directory)/data"] + Self.settings + settings
        return try ChildProcess(
            attendant: program, all.flatMap { ["--override", $0] }, output: "\(directory)/ready",
            errors: log)
    }

    /// Its address, when it says that it serves.
    private func served(_ signals: ChildSignals) throws(NotStarted) -> String {
        while true {
            let hasEnded = process.exitCode() != nil
            let said = Self.lines(of: "\(directory)/ready").first ?? ""
            // ready PLAINTEXT://127.0.0.1:9092,… node.id=1 …
            if let url = said.split(separator: " ").dropFirst().first,
                let address = url.split(separator: ",").first?.split(separator: "/").last
            {
                return String(address)
            }
            if hasEnded { throw .because(lastWords() ?? "the broker exited without a message") }
            if case .stop(let signal, _)? = signals.next(atMost: 1) {
                throw .stopped(signal: signal)
            }
        }
    }

    /// Complete lines of a small file; none where it cannot be read.
    private static func lines(of path: String) -> [Substring] {
        let text = (try? PosixFileSystem().readAll(path, limit: 1 << 30))?.text ?? ""
        return text.split(separator: "\n", omittingEmptySubsequences: false).dropLast().filter {
            !$0.isEmpty
        }
    }

    /// Tells the commands that this process starts where the broker is.
    func nameInEnvironment() {
        PosixProcess.setVariable(ClusterOptions.variable, to: address)
        let configuration = "\(directory)/kcat.conf"
        guard let file = try? PosixFileSystem().open(configuration, .replace),
            (try? file.write(Bytes("bootstrap.servers=\(address)\n"), at: 0)) != nil
        else { return }
        PosixProcess.setVariable("KCAT_CONFIG", to: configuration)
    }

    /// The last line of its log, if it has ended by itself.
    func lastWords() -> String? {
        if process.exitCode() == nil { return nil }
        return Self.lines(of: log).last.map(String.init) ?? "its log is empty"
    }

    /// Ends it, and removes all that it had.
    func end() {
        process.kill()
        PosixFileSystem().removeTree(directory)
    }
}
