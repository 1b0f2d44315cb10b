internal import ApusJSONText
internal import ApusPrimitives
package import ApusSQL
internal import LogCore

/// What an instance says about itself and its queries. It is stored as JSON.
package struct InstanceReport: Sendable, Equatable {
    /// An instance reports this often at least, and counts as gone after three times as long.
    static let intervalMilliseconds: Int64 = 10_000

    package let instance: String
    /// It runs no query that had ended or was replaced at this revision of the catalog.
    let revision: Int
    package let isRunning: Bool
    package let queries: [QueryStatus]

    var stored: Bytes {
        let json: JSONValue = [
            "instance": .string(instance), "revision": .integer(revision),
            "isRunning": .bool(isRunning),
            "queries": .array(queries.map(\.json)),
        ]
        return json.bytes()
    }
}

extension InstanceReport {
    init?(_ record: LogRecord, now: Int64) {
        guard let json = try? record.value.map({ try JSONValue($0.bytes) }),
            let instance = json["instance"]?.text,
            let revision = json["revision"]?.int
        else { return nil }
        (self.instance, self.revision) = (instance, revision)
        isRunning =
            json["isRunning"]?.flag == true
            && record.timestamp > now - 3 * Self.intervalMilliseconds
        queries = (json["queries"]?.elements ?? []).map(QueryStatus.init)
    }
}

/// What a persistent query does on one instance or on all. The counts are since those started.
package struct QueryStatus: Sendable, Equatable {
    /// The worst comes first.
    package enum State: String, Sendable, CaseIterable {
        case failed, waiting, restoring, starting, running, stopped
    }

    package let job: String
    package var state = State.stopped
    package var reason: String?
    package var instances = 0
    package var lateRecords = 0
    package var deadLetters = 0
    package var failedExpressions = 0
    package var lastFailure: String?

    fileprivate var json: JSONValue {
        [
            "job": .string(job), "state": .string(state.rawValue), "reason": .optional(reason),
            "lateRecords": .integer(lateRecords), "deadLetters": .integer(deadLetters),
            "failedExpressions": .integer(failedExpressions), "lastFailure": .optional(lastFailure),
        ]
    }
}

extension QueryStatus {
    fileprivate init(_ json: JSONValue) {
        self.init(
            job: json["job"]?.text ?? "",
            state: json["state"]?.text.flatMap(State.init) ?? .starting,
            reason: json["reason"]?.text, lateRecords: json["lateRecords"]?.int ?? 0,
            deadLetters: json["deadLetters"]?.int ?? 0,
            failedExpressions: json["failedExpressions"]?.int ?? 0,
            lastFailure: json["lastFailure"]?.text)
    }

    /// Of all running instances together. Without one, it has the counts of the last that ran.
    package init(of query: PersistentQuery, in reports: [InstanceReport]) {
        let running = reports.filter(\.isRunning)
        let all = (running.isEmpty ? reports.suffix(1) : running).flatMap(\.queries).filter {
            $0.job == query.job
        }
        let worst = State.allCases.lazy.compactMap { state in all.first { $0.state == state } }
            .first
        self.init(
            job: query.job, state: running.isEmpty ? .stopped : worst?.state ?? .starting,
            reason: worst?.reason,
            instances: running.count)
        for one in all {
            lateRecords &+= one.lateRecords
            deadLetters &+= one.deadLetters
            failedExpressions &+= one.failedExpressions
            lastFailure = one.lastFailure ?? lastFailure
        }
    }
}
