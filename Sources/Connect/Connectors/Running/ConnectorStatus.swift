internal import ApusCatalogs
package import ApusJSONText

/// What a connector does on one instance. The counts are since it was started or changed there.
package struct ConnectorStatus: ReportedStatus {
    /// The worst comes first.
    package enum State: String, Sendable, CaseIterable {
        /// It waits for an operator.
        case failed
        /// It is started again and again until an outage has passed.
        case retrying
        case running, starting
        /// Other instances do its work.
        case standby
    }

    package let name: String
    /// The revision of the catalog that has last started it.
    package var generation = 0
    package var state = State.starting
    /// The error, while it has failed or is retrying.
    package var trace: String?
    /// The latest ones, the newest last.
    package var warnings: [String] = []
    package var records = 0
    /// Bad records that it has set aside.
    package var setAside = 0
    /// What a database keeps of its log for it.
    package var retainedBytes: Int64?
    /// Tells apart the processes that report under one name.
    var process = ""

    package static let listName = "connectors"

    package var phase: String { "\(name) \(generation) \(state.rawValue) \(trace ?? "")" }

    package var json: JSONValue {
        [
            "name": .string(name), "generation": .integer(generation),
            "state": .string(state.rawValue),
            "trace": .optional(trace), "warnings": .array(warnings.map(JSONValue.string)),
            "records": .integer(records),
            "setAside": .integer(setAside), "process": .string(process),
            "retainedBytes": retainedBytes.map(JSONValue.integer) ?? .null,
        ]
    }
}

extension ConnectorStatus {
    package init(json: JSONValue) {
        self.init(
            name: json["name"]?.text ?? "", generation: json["generation"]?.int ?? 0,
            state: json["state"]?.text.flatMap(State.init) ?? .starting, trace: json["trace"]?.text,
            warnings: json["warnings"]?.elements?.compactMap(\.text) ?? [],
            records: json["records"]?.int ?? 0,
            setAside: json["setAside"]?.int ?? 0, retainedBytes: json["retainedBytes"]?.int64,
            process: json["process"]?.text ?? "")
    }
}
