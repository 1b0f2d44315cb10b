internal import CApusPlatform
internal import Glibc

public struct PosixClock: Clock {
    public init() {}

    public func monotonic() -> MonotonicTime {
        var time = timespec()
        unsafe clock_gettime(CLOCK_MONOTONIC, &time)
        return MonotonicTime(nanoseconds: Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec))
    }

    public func wall() -> Timestamp {
        var time = timespec()
        unsafe clock_gettime(CLOCK_REALTIME, &time)
        return Timestamp(Int64(time.tv_sec) * 1000 + Int64(time.tv_nsec) / 1_000_000)
    }

    public func pause(milliseconds: Int64) {
        guard milliseconds > 0 else { return }
        var wanted = timespec(
            tv_sec: Int(milliseconds / 1000), tv_nsec: Int(milliseconds % 1000) * 1_000_000)
        var rest = timespec()
        // A signal ends the sleep early.
        while unsafe nanosleep(&wanted, &rest) != 0, errno == EINTR { wanted = rest }
    }
}

public struct PosixRandom: RandomSource {
    public init() {}
    public func next() -> UInt64 {
        var generator = SystemRandomNumberGenerator()
        return generator.next()
    }
}

/// Lines on standard error, each with the time in UTC and its level. On a terminal progress is
/// shown, too, in the last line, which the next line overwrites.
public struct StandardErrorLog: LogSink {
    public let minimum: LogLevel
    public let isWatched: Bool
    /// Goes to the line's first column and clears it.
    private static let clear = "\r\u{1b}[K"

    public init(minimum: LogLevel) {
        self.minimum = minimum
        isWatched = isatty(STDERR_FILENO) == 1
    }

    public func showProgress(_ line: String) {
        if isWatched { put(progressText(line)) }
    }

    public func write(_ level: LogLevel, _ line: String) { put(text(level, line)) }

    func progressText(_ line: String) -> String { Self.clear + line.printable }

    func text(_ level: LogLevel, _ line: String) -> String {
        var seconds = time(nil)
        var parts = unsafe tm()
        unsafe gmtime_r(&seconds, &parts)
        func two(_ number: CInt) -> String { number < 10 ? "0\(number)" : String(number) }
        let date = unsafe "\(parts.tm_year + 1900)-\(two(parts.tm_mon + 1))-\(two(parts.tm_mday))"
        let hour = unsafe "\(two(parts.tm_hour)):\(two(parts.tm_min)):\(two(parts.tm_sec))"
        let stamp = "\(date)T\(hour)Z"
        return "\(isWatched ? Self.clear : "")\(stamp) \(level) \(line.printable)\n"
    }

    private func put(_ text: String) {
        var text = text
        text.withUTF8 { utf8 in
            // A line that cannot be written has nowhere to be reported.
            _ = unsafe Glibc.write(STDERR_FILENO, utf8.baseAddress, utf8.count)
        }
    }
}

extension World {
    /// The machine this runs on.
    public static func posix(log: any LogSink) -> World {
        World(
            clock: PosixClock(), random: PosixRandom(), files: PosixFileSystem(),
            background: BackgroundThreads(), log: log)
    }
}
