internal import ApusPrimitives
internal import Glibc

/// Where and how a run is done: places, sizes, children.
struct Workbench: Sendable {
    /// How often a measurement is repeated; the best counts, as noise only ever adds.
    var rounds = 3
    /// Scales the amounts of data.
    var scale = 1.0
    /// Where files go that are written while measuring.
    var directory = "/tmp"
    /// The broker's executable. If nil, this executable serves as the broker, because `swift run`
    /// builds no other. scripts/bench sets the variable to the broker that ships.
    var brokerPath = PosixProcess.variables()["APUS_BENCHMARK_BROKERD"]
    /// The folder of an Apache Kafka to compare with.
    var kafka: String?

    /// This executable.
    static let executable: String = {
        var path = [CChar](repeating: 0, count: 4096)
        let count = unsafe readlink("/proc/self/exe", &path, path.count)
        let bytes = path.prefix(max(count, 0)).map(UInt8.init(bitPattern:))
        return String(decoding: bytes, as: UTF8.self)
    }()

    /// The hidden command that makes this executable a broker.
    static let brokerCommand = "brokerd"

    /// The command line of a broker with these settings. Like Kafka and the bare loops, it does not wait for the disk,
    /// unless the settings say so.
    func broker(_ settings: [String]) -> [String] {
        (brokerPath.map { [$0] } ?? [Self.executable, Self.brokerCommand])
            + (["log.acknowledge.after.flush=false"] + settings).flatMap { ["--override", $0] }
    }

    /// The path of a program beside this one.
    static func sibling(_ name: String) -> String {
        let folder = Self.executable.lastIndex(of: "/").map { Self.executable[..<$0] }
        return (folder ?? ".") + "/" + name
    }

    func scaled(_ amount: Int) -> Int { max(1, Int(Double(amount) * scale)) }

    /// Lends a new directory that is removed afterwards with all that is in it.
    func withDirectory<Result>(
        _ body: (String) throws(BenchmarkFailed) -> Result
    ) throws(BenchmarkFailed) -> Result {
        let path = "\(directory)/apus-benchmark-\(getpid())-\(PosixRandom().next())"
        let files = PosixFileSystem()
        do throws(FileError) { try files.createDirectory(path) } catch {
            throw BenchmarkFailed("\(error)")
        }
        defer { try? Self.remove(path, files) }
        return try body(path)
    }

    private static func remove(_ path: String, _ files: PosixFileSystem) throws(FileError) {
        for name in try files.list(path) {
            let entry = path + "/" + name
            if try files.attributes(entry)?.kind == .directory {
                try remove(entry, files)
            } else {
                try files.remove(entry)
            }
        }
        try files.removeDirectory(path)
    }

    /// Starts one of the limit loops in a process of its own.
    func startLimit(_ arguments: [String], in directory: String) throws(BenchmarkFailed) -> Served {
        try Served(
            ChildProcess(Self.executable, ["serve"] + arguments, errors: directory + "/limit.log"))
    }

    /// Starts a broker that keeps its data in `directory`. It serves the console, as a default broker
    /// does; with port 0 in `listeners` that has to be asked for.
    func startBroker(in directory: String, _ overrides: [String] = [])
        throws(BenchmarkFailed) -> Served
    {
        try Served(spawnBroker(in: directory, ["console.listener=127.0.0.1:0"] + overrides))
    }

    /// The same, without the console and without waiting until it is ready.
    ///
    /// - Parameter tool: a command that runs it.
    func spawnBroker(in directory: String, _ overrides: [String], under tool: [String] = [])
        throws(BenchmarkFailed) -> ChildProcess
    {
        do throws(FileError) { try PosixFileSystem().createDirectory(directory) } catch {
            throw BenchmarkFailed("\(error)")
        }
        // The audit topic is created in the background, so a tool would count that in some runs only.
        let steady = tool.isEmpty ? [] : ["audit.topic.enable=false"]
        let settings =
            ["listeners=PLAINTEXT://127.0.0.1:0", "log.dirs=\(directory)/data"] + steady + overrides
        let command = tool + broker(settings)
        return try ChildProcess(
            command[0], Array(command.dropFirst()),
            errors: directory + "/brokerd.log")
    }

    /// The least of several rounds of both, taken in turn so that both meet the same noise.
    func compare(
        ours: () throws(BenchmarkFailed) -> Double, limit: () throws(BenchmarkFailed) -> Double
    ) throws(BenchmarkFailed) -> (ours: Double, limit: Double) {
        var least = (ours: Double.infinity, limit: Double.infinity)
        // Once for nothing: a virtual machine's memory that no file was in before costs whoever
        // writes into it first several times as much as afterwards.
        _ = try limit()
        for _ in 0..<rounds {
            least.limit = min(least.limit, try limit())
            least.ours = min(least.ours, try ours())
        }
        return least
    }

    /// The least of several rounds.
    func best(_ measure: () throws(BenchmarkFailed) -> Double) throws(BenchmarkFailed) -> Double {
        var least = Double.infinity
        for _ in 0..<rounds { least = min(least, try measure()) }
        return least
    }
}

/// Seconds of a clock that only goes forward.
func monotonicSeconds() -> Double {
    Double(PosixClock().monotonic().nanoseconds) / 1e9
}

/// Processor time of the calling thread, in seconds.
func threadSeconds() -> Double {
    var time = timespec()
    unsafe clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
    return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
}

/// Replaces a file.
func writeFile(_ path: String, _ text: String) throws(BenchmarkFailed) {
    do throws(FileError) {
        try PosixFileSystem().open(path, .replace).write(Bytes(text), at: 0)
    } catch { throw BenchmarkFailed("\(error)") }
}

func pause(milliseconds: Int) { pause(seconds: Double(milliseconds) / 1000) }

func pause(seconds: Double) {
    let microseconds = UInt32(clamping: Int(seconds * 1e6))
    // A signal would only make the pause shorter.
    _ = usleep(microseconds)
}
