internal import ApusCodecs
internal import ApusEvents
internal import LogCore

/// The process that creates the topics of a `JobSeed`, writes its input and reads its results. No fault
/// is aimed at it, but it dies with a store. Its methods let time pass until they are done.
final class JobOperator {
    let process: ClientProcess
    private let scene: ClusterScene
    private let site: any JobSite
    private let ledger: JobLedger
    private var observers: [Task<Void, Never>] = []

    private static let limit: Int64 = 90_000

    init(_ process: ClientProcess, in scene: ClusterScene, site: any JobSite, ledger: JobLedger) {
        (self.process, self.scene, self.site, self.ledger) = (process, scene, site, ledger)
    }

    private static func topic(_ name: String) -> EventTopic<String?, JobValue> {
        EventTopic(
            name, key: .utf8,
            value: RecordCodec(encodeNullable: { $0.bytes }, decodeNullable: { JobValue($0) }))
    }

    private func perform(
        _ what: String, _ body: @escaping @Sendable (EventLog) async throws -> Void
    ) throws(Violation) {
        let isDone = Flag()
        process.spawn { [site, process] in
            try await body(try site.operatorLog(in: process))
            isDone.set()
        }
        try scene.within(Self.limit, what) { isDone.isSet }
    }

    func create(_ inputs: [JobPlan.Topic]) throws(Violation) {
        let outputs = JobResult.Topic.allCases.map {
            JobPlan.Topic(name: $0.rawValue, partitions: 1)
        }
        try perform("the topics are created") { log in
            for topic in inputs + outputs {
                try await log.ensure(
                    Self.topic(topic.name), partitions: topic.partitions, keeping: .forever)
            }
        }
    }

    func write(_ write: JobWrite) throws(Violation) {
        process.note("writes \(write)")
        try perform("the input is written") { [site, process] _ in
            try await site.write(write, in: process)
        }
    }

    /// Gives the ledger each result from now on.
    func observe() {
        observers = JobResult.Topic.allCases.map { topic in
            process.spawn { [site, process, ledger] in
                let log = try site.operatorLog(in: process)
                try await Self.read(topic, of: log, until: .cancelled, into: ledger, process)
            }
        }
    }

    /// Gives the ledger all that is committed, and stops observing.
    func audit() throws(Violation) {
        for observer in observers { observer.cancel() }
        try perform("the results are read") { [observers, process, ledger] log in
            for observer in observers { await observer.value }
            for topic in JobResult.Topic.allCases {
                try await Self.read(topic, of: log, until: .end, into: ledger, process)
            }
        }
    }

    private static func read(
        _ output: JobResult.Topic, of log: EventLog, until stop: StopPoint, into ledger: JobLedger,
        _ process: ClientProcess
    ) async throws {
        let start = ledger.positions[output].map(ReadPosition.offset) ?? .earliest
        try await log.read(topic(output.rawValue), from: start, until: stop) { events in
            for try await event in events {
                let result = JobResult(
                    topic: output, key: try event.key ?? "", value: try event.value,
                    time: output == .dead ? nil : event.timestamp)
                process.note("reads \(result)")
                ledger.observed(result, at: event.offset)
            }
        }
    }

    /// Waits until the topics have no committed record.
    func awaitTrimming(of names: [String]) throws(Violation) {
        for name in names {
            try perform("\(name) is trimmed") { [process] log in
                while try await Self.hasRecord(name, in: log) {
                    try await process.sleep(milliseconds: 300)
                }
            }
        }
    }

    private static func hasRecord(_ name: String, in log: EventLog) async throws -> Bool {
        do {
            return try await log.read(topic(name), until: .end) {
                try await $0.contains { _ in true }
            }
        } catch let error as EventLogError where error.kind == .offsetOutOfRange {
            // It is being trimmed just now.
            return true
        }
    }
}
