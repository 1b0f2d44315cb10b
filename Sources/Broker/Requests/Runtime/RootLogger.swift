internal import ApusCoordination
internal import ApusMetadata
package import ApusPrimitives
internal import ApusWireProtocol
internal import Synchronization

/// A daemon's log, whose level an administrator can change until the process ends (KIP-412).
///
/// Kafka has a logger for each class. Apus has only this one. Callable from any thread.
package final class RootLogger: LogSink {
    static let name = "root"
    /// Kafka's levels, and what stands for each here.
    private static let levels: [(name: String, minimum: LogLevel)] = [
        ("FATAL", .error), ("ERROR", .error), ("WARN", .warn), ("INFO", .info), ("DEBUG", .debug),
        ("TRACE", .debug),
    ]

    /// Takes lines whatever the level is.
    let sink: any LogSink
    /// An index of `levels`.
    private let position: Atomic<Int>

    /// Starts at the level of `sink`, which must write every line that it is given.
    package init(_ sink: any LogSink) {
        self.sink = sink
        position = Atomic(4 - sink.minimum.rawValue)
    }

    var level: String { Self.levels[position.load(ordering: .relaxed)].name }

    package var minimum: LogLevel { Self.levels[position.load(ordering: .relaxed)].minimum }
    package var isWatched: Bool { sink.isWatched }
    package func showProgress(_ line: String) { sink.showProgress(line) }

    package func write(_ level: LogLevel, _ line: String) {
        if level >= minimum { sink.write(level, line) }
    }

    /// Applies all changes or none.
    func alter(
        _ changes: [IncrementalAlterConfigsRequest.AlterableConfig], validateOnly: Bool
    ) throws(Refusal) {
        var wanted: Int?
        for change in changes { wanted = try Self.position(setBy: change) }
        guard let wanted, !validateOnly else { return }
        position.store(wanted, ordering: .relaxed)
        sink.write(.warn, "the log level is \(level) until this node stops")
    }

    private static func position(
        setBy change: IncrementalAlterConfigsRequest.AlterableConfig
    ) throws(Refusal) -> Int {
        guard change.name == name else {
            throw Refusal(
                .invalidConfig,
                "Logger '\(change.name.prefix(200))' does not exist; the only one is '\(name)'.")
        }
        guard change.configOperation == 0 else {
            throw Refusal(.invalidRequest, "The level of the root logger can only be set.")
        }
        guard let position = levels.firstIndex(where: { $0.name == change.value }) else {
            throw Refusal(
                .invalidConfig,
                "A log level is one of \(levels.map(\.name).joined(separator: ", ")).")
        }
        return position
    }
}
