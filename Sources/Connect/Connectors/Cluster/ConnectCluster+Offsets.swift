internal import ApusCatalogs
internal import ApusConnectData
internal import ApusEvents
package import ApusJSONText
internal import ApusPrimitives

extension ConnectCluster {
    /// A killed instance counts as running for 30 seconds.
    private static let stopMilliseconds: Int64 = 45_000

    /// An array of `{partition, offset}`.
    package func offsets(of name: String) async throws -> JSONValue {
        try await storedOffsets(of: connector(name)).read()
    }

    /// Changes the offsets of a stopped connector, once no instance runs it any more.
    ///
    /// - Parameter entries: each is `{partition, offset}`; nil resets all.
    package func changeOffsets(of name: String, to entries: [JSONValue]?) async throws {
        let stopped = try await connector(name)
        guard stopped.target == .stopped else { throw ConnectRefusal.notStopped(name: name) }
        let began = host.runtime.now
        while case let late = try await topics.instances(before: stopped.generation), !late.isEmpty
        {
            guard host.runtime.now.milliseconds(since: began) < Self.stopMilliseconds else {
                throw ConnectRefusal.stillRunning(instances: late)
            }
            try await host.runtime.sleep(milliseconds: 100)
        }
        let current = try await connector(name)
        guard current.target == .stopped else { throw ConnectRefusal.notStopped(name: name) }
        guard current == stopped else { return try await changeOffsets(of: name, to: entries) }
        if let entries {
            let settings = (try? await secrets.settings(of: stopped).get()) ?? stopped.settings
            let plan = try ConnectorPlan.valid(settings, host: host)
            do {
                try await ConnectorOffsets(plan, on: log, host: host).change(entries)
            } catch let error as ConnectError {
                throw ConnectRefusal.wrongOffsets(plan.redaction(error.description))
            }
        } else {
            try await storedOffsets(of: stopped).reset()
        }
    }

    /// The topics that a connector has written to or read from, since that list was last reset.
    package func activeTopics(of name: String) async throws -> [String] {
        let marks = try await storedOffsets(of: connector(name)).topicMarks()
        let former = try await secrets.value(of: Self.marksKey(name))
        return marks.filter { former?[$0.topic]?.int64 != $0.mark }.map(\.topic)
    }

    package func resetActiveTopics(of name: String) async throws {
        let marks = try await storedOffsets(of: connector(name)).topicMarks()
        let members = JSONMembers(marks.map { ($0.topic, JSONValue.integer($0.mark)) })
        try await secrets.write(.object(members), as: Self.marksKey(name), encryption: nil)
    }

    static func marksKey(_ name: String) -> String { SecretsTopic.marksPrefix + name }

    /// It needs no secret, so it works for a connector that has lost them.
    private func storedOffsets(of connector: StoredConnector) throws -> ConnectorOffsets {
        try ConnectorOffsets(ConnectorPlan(connector.settings, host: host), on: log, host: host)
    }
}
