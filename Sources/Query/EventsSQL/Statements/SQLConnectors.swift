package import ApusJSONText
internal import ApusPrimitives
package import ApusSQL

/// What statements need from Kafka Connect's routes.
///
/// The methods throw `SQLConnectorProblem` or `CancellationError`. Nothing that they return or throw has a secret.
package protocol SQLConnectors: Sendable {
    func names() async throws -> [String]
    /// Returns Connect's `info` of the new connector.
    func create(_ name: String, _ settings: ConnectorCommand.Settings) async throws -> JSONValue
    /// Returns sentences about what the connector leaves behind.
    func delete(_ name: String) async throws -> [String]
    func connectors() async throws -> [SQLConnector]
    func connector(_ name: String) async throws -> SQLConnector
    /// The topics that the connector has used.
    func topics(of name: String) async throws -> [String]
    /// Objects with a `class`, a `type` and a `version`.
    func plugins() async throws -> [JSONValue]
}

/// Connect has refused a request, or could not be asked.
package struct SQLConnectorProblem: Error, CustomStringConvertible {
    package let description: String
    /// The HTTP status; nil if there was no response that Connect could have sent.
    package let status: Int?

    package init(_ description: String, status: Int? = nil) {
        self.description = description
        self.status = status
    }
}

/// A connector with its status, which may lack any member.
package struct SQLConnector: Sendable {
    package let name: String
    package let className: String?
    /// As Connect's route has it.
    package let status: JSONValue

    package init(name: String, className: String?, status: JSONValue) {
        self.name = name
        self.className = className
        self.status = status
    }

    private var tasks: [JSONValue] { status["tasks"]?.elements ?? [] }
    private var parts: [JSONValue] { [status["connector"] ?? .null] + tasks }

    package var type: String { status["type"]?.text ?? "unknown" }

    /// In ksqlDB's words, which scripts search for.
    package var state: String {
        let own = status["connector"]?["state"]?.text ?? "UNASSIGNED"
        guard own == "RUNNING" else { return own }
        let running = tasks.count { $0["state"]?.text == "RUNNING" }
        let word = running == 0 && !tasks.isEmpty ? "WARNING" : own
        return "\(word) (\(running)/\(tasks.count) tasks RUNNING)"
    }

    package var workers: [String] { distinct(parts.compactMap { $0["worker_id"]?.text }) }
    package var errors: [String] { distinct(parts.compactMap { $0["trace"]?.text }) }

    // Kafka Connect does not report the following ones.

    package var warnings: [String] {
        distinct(tasks.flatMap { $0["warnings"]?.elements ?? [] }.compactMap(\.text))
    }

    package var records: Int64? { total("records") }
    package var setAside: Int64? { total("records_set_aside") }
    package var retainedBytes: Int64? { total("retained_bytes") }

    private func total(_ member: String) -> Int64? {
        let numbers = tasks.compactMap { $0[member]?.int64 }
        return numbers.isEmpty ? nil : numbers.reduce(0, &+)
    }

    private func distinct(_ texts: [String]) -> [String] {
        var seen: Set<ExactString> = []
        return texts.filter { !$0.isEmpty && seen.insert($0.exact).inserted }
    }
}
