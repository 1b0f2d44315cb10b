internal import ApusPrimitives

/// Logs the first warning about the data of each topic, so that callers cannot flood the log.
/// Callable from any thread.
final class DataWarnings: Sendable {
    private static let topicLimit = 1000

    private let log: any LogSink
    private let topics = Guarded<Set<String>>([])

    init(_ log: any LogSink) { self.log = log }

    func report(_ warning: String, topic: String, schemaID: Int32) {
        guard topics.withLock({ $0.count < Self.topicLimit && $0.insert(topic).inserted }) else {
            return
        }
        log(.warn, "in a record for \(topic) with schema \(schemaID), \(warning)")
    }
}
