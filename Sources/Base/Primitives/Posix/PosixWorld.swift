internal import CApusPlatform

public struct PosixClock: Clock {
    public init() {}

    public func monotonic() -> MonotonicTime {
        MonotonicTime(nanoseconds: apus_monotonic_nanoseconds())
    }

    public func wall() -> Timestamp { Timestamp(apus_wall_milliseconds()) }

    public func pause(milliseconds: Int64) {
        if milliseconds > 0 {
            apus_sleep(milliseconds / 1000, Int(milliseconds % 1000) * 1_000_000)
        }
    }

    public func linger(nanoseconds: Int) { apus_sleep(0, nanoseconds) }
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
        isWatched = apus_is_terminal(APUS_STANDARD_ERROR)
    }

    public func showProgress(_ line: String) {
        if isWatched { put(progressText(line)) }
    }

    public func write(_ level: LogLevel, _ line: String) { put(text(level, line)) }

    func progressText(_ line: String) -> String { Self.clear + line.printable }

    func text(_ level: LogLevel, _ line: String) -> String {
        let stamp = String(filledUpTo: 32) { unsafe apus_time_stamp($0, $1) }
        return "\(isWatched ? Self.clear : "")\(stamp) \(level) \(line.printable)\n"
    }

    private func put(_ text: String) {
        var text = text
        text.withUTF8 { utf8 in
            // A line that cannot be written has nowhere to be reported.
            _ = unsafe apus_write(APUS_STANDARD_ERROR, utf8.baseAddress, utf8.count)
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
