package import ApusConnectData
package import ApusConnectors
package import ApusEvents
package import ApusJSONText
internal import ApusPrimitives
package import LogCore

extension ConnectSettings {
    /// From lines such as `name=value`.
    package init(lines: String) {
        self.init(PropertiesFile.parse(lines, name: "test").properties.map { ($0.key, $0.value) })
    }

    /// Each problem of the configuration, as `name: text`.
    package func problems(host: ConnectHost = ConnectHost()) -> [String] {
        ConnectorPlan(self, host: host).problems.map { "\($0.name): \($0.text)" }
    }
}

extension ConnectDatum {
    /// As `JsonConverter` reads it, with `schema` and `payload`, or else without a schema.
    package init(json text: String) throws {
        let json = try JSONValue(parsing: text)
        guard let stated = json["schema"], let payload = json["payload"] else {
            self.init(nil, JSONDecoding.value(withoutSchema: json))
            return
        }
        let schema = stated.isNull ? nil : try ConnectSchema(json: stated)
        self.init(schema, try JSONDecoding().value(of: payload, as: schema))
    }

    /// The value as JSON, without its schema.
    package var payload: JSONValue {
        get throws { try JSONValue(JSONEncoding().bytes(of: self)) }
    }
}

/// Runs connectors on a store in memory.
package struct ConnectBench: Sendable {
    package let store: LogStore
    package var host = ConnectHost()
    /// What the connectors have logged.
    package let messages = Watched<[String]>([])

    package init() throws { store = try LogStore.inMemory() }

    /// Runs a source until it ends, or a sink to the end of its topics.
    @discardableResult package func run(_ lines: String) async throws -> ConnectorStatus {
        let run = try makeRun(lines)
        try await run.run(ConnectSettings(lines: lines), until: .end)
        return run.status
    }

    /// Runs a connector for as long as `body` does. A failure of the connector ends `body`, and is thrown.
    package func running(
        _ lines: String, _ body: @escaping @Sendable (ConnectorRun) async throws -> Void
    ) async throws {
        let run = try makeRun(lines)
        try await withThrowingTaskGroup(of: Bool.self) { group in
            group.addTask {
                try await run.run(ConnectSettings(lines: lines))
                return false
            }
            group.addTask {
                try await body(run)
                return true
            }
            while try await group.next() == false {}
            group.cancelAll()
        }
    }

    /// Appends to partition 0 of a topic, which it creates.
    package func append(_ records: [NewRecord], to topic: String) async throws {
        try await store.log.backend.ensure(TopicRequest(topic, partitions: 1))
        try await store.log.append { output in
            for record in records { output.append(record, to: topic, partition: 0) }
        }
    }

    /// The topic's records. With a count, it waits until the topic exists and has so many.
    package func records(of topic: String, atLeast count: Int? = nil) async throws -> [LogRecord] {
        while count != nil, try await store.log.facts(of: topic) == nil {
            try await host.runtime.sleep(milliseconds: 5)
        }
        var all: [LogRecord] = []
        try await store.log.readBatches(
            of: topic, from: [], until: count == nil ? .end : .cancelled
        ) { records in
            all += records
            return all.count < count ?? .max
        }
        return all
    }

    private func makeRun(_ lines: String) throws -> ConnectorRun {
        let plan = try ConnectorPlan.valid(ConnectSettings(lines: lines), host: host)
        return ConnectorRun(plan.name?.text ?? "", on: store.log, host: host) {
            [messages] _, sentence in
            messages.update { $0.append(sentence) }
        }
    }
}
