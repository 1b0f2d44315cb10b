internal import ApusCodecs
internal import ApusEvents
internal import ApusPrimitives
internal import LogCore
internal import Synchronization

/// The process that creates the topics of a `JobSeed`, writes its input and reads its results. No fault
/// is aimed at it, but it dies with a store. Its methods let time pass until they are done.
final class JobOperator {
    let process: ClientProcess
    private let scene: ClusterScene
    let site: any JobSite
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

    func perform<Success: Sendable>(
        _ what: String, _ body: @escaping @Sendable (EventLog) async throws -> Success
    ) throws(Violation) -> Success {
        let outcome = Mutex<Success?>(nil)
        process.spawn { [site, process] in
            let success = try await body(try site.operatorLog(in: process))
            outcome.withLock { $0 = success }
        }
        try scene.within(Self.limit, what) { outcome.withLock { $0 != nil } }
        guard let success = outcome.withLock({ $0 }) else { throw Violation(what) }
        return success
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

    /// All that the outputs have, in the order of their offsets.
    func outputs() throws(Violation) -> [(result: JobResult, offset: Int64)] {
        try perform("the outputs are read") { log in
            var all: [(result: JobResult, offset: Int64)] = []
            for output in JobResult.Topic.allCases {
                try await log.read(Self.topic(output.rawValue), until: .end) { events in
                    for try await event in events {
                        all.append((try Self.result(event, in: output), event.offset))
                    }
                }
            }
            return all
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
                let result = try result(event, in: output)
                process.note("reads \(result)")
                ledger.observed(result, at: event.offset)
            }
        }
    }

    private static func result(_ event: Event<String?, JobValue>, in output: JobResult.Topic) throws
        -> JobResult
    {
        // The copy of a record from the future has its time in a header.
        let header = event.raw.headers.first { $0.name == "apus.timestamp" }
        let time = header?.value?.bytes.text.flatMap { Int64($0) } ?? event.timestamp
        return JobResult(
            topic: output, key: try event.key ?? "", value: try event.value,
            time: output == .dead ? nil : time)
    }

    /// Waits until no transaction is open in those of the topics that exist, and all markers are written.
    func awaitStableEnds(of names: [String]) throws(Violation) {
        try perform("the transactions in \(names) end") { [process] log in
            for name in try await log.topics().filter(names.contains) {
                let count = try await log.backend.describe(name).partitions
                while try await log.backend.ends(of: name, partitions: count, includingOpen: false)
                    != log.backend.ends(of: name, partitions: count, includingOpen: true)
                {
                    try await process.sleep(milliseconds: 200)
                }
            }
        }
    }

    /// Waits until the topics have no committed record, or the job has refused to go on.
    func awaitTrimming(of names: [String]) throws(Violation) {
        for name in names {
            try perform("\(name) is trimmed") { [process, ledger] log in
                while ledger.refusal == nil, try await Self.hasRecord(name, in: log) {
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
