internal import ApusPrimitives

/// Says of each line which node wrote it.
struct NodeLog: LogSink {
    let name: String
    let log: any LogSink
    var minimum: LogLevel { log.minimum }
    func write(_ level: LogLevel, _ line: String) { log.write(level, "\(name) \(line)") }
}

/// Notices, as an operator would, that a log directory has gone offline, or was left out at the start.
struct OfflineWatch: LogSink {
    let log: any LogSink
    let wentOffline: Flag
    var minimum: LogLevel { log.minimum }

    func write(_ level: LogLevel, _ line: String) {
        if level == .error, line.contains(" goes offline: ") || line.contains(" starts without it")
        {
            wentOffline.set()
        }
        log.write(level, line)
    }
}
