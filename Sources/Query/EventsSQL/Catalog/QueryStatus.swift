package import ApusCatalogs
package import ApusJSONText
package import ApusSQL

package typealias InstanceReport = CatalogReport<QueryStatus>

/// What a persistent query does on one instance or on all. The counts are since those started.
package struct QueryStatus: ReportedStatus {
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

    package static let listName = "queries"

    package var phase: String { state.rawValue }

    package var json: JSONValue {
        [
            "job": .string(job), "state": .string(state.rawValue), "reason": .optional(reason),
            "lateRecords": .integer(lateRecords), "deadLetters": .integer(deadLetters),
            "failedExpressions": .integer(failedExpressions), "lastFailure": .optional(lastFailure),
        ]
    }
}

extension QueryStatus {
    package init(json: JSONValue) {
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
        let all = (running.isEmpty ? reports.suffix(1) : running).flatMap(\.statuses).filter {
            $0.job == query.job
        }
        let worst = State.allCases.lazy.compactMap { state in all.first { $0.state == state } }
            .first
        self.init(
            job: query.job, state: running.isEmpty ? .stopped : worst?.state ?? .starting,
            reason: worst?.reason
                ?? (query.rebuild == .clearing
                    ? "it is deleting its rows, to compute them again" : nil),
            instances: running.count)
        for one in all {
            lateRecords &+= one.lateRecords
            deadLetters &+= one.deadLetters
            failedExpressions &+= one.failedExpressions
            lastFailure = one.lastFailure ?? lastFailure
        }
    }
}
