package import ApusConnectData
package import ApusConnectors
internal import ApusEventsSQL
internal import ApusHTTP
internal import ApusJSONText
internal import ApusPrimitives

/// What the console does with connectors, and SQL has no statement for.
extension RemoteConnectors {
    package enum Command: String, Sendable {
        case pause, resume, restart
    }

    package func send(_ command: Command, to name: ConnectorName) async throws {
        // Without the parameter, Kafka Connect leaves a failed task as it is.
        let (method, query) = command == .restart ? ("POST", "?includeTasks=true") : ("PUT", "")
        let target = "\(Self.path(name.text))/\(command.rawValue)\(query)"
        _ = try await endpoint.call(method, target, body: nil, authorization: authorization)
    }

    /// The settings with their secrets masked. Of Kafka Connect's, that is all but the name and the class.
    package func settings(of name: ConnectorName) async throws -> ConnectSettings {
        let stored = try await get(Self.path(name.text) + "/config")
        guard let members = stored.members else { throw endpoint.unexpectedResponse }
        let isApus = try await get("/")["commit"]?.text?.hasPrefix("apus-") == true
        return try ConnectSettings(json: isApus ? stored : Self.maskingAll(members))
    }

    /// Sends only what differs between the two, so that no mask replaces a secret, and changes that others have made
    /// to other settings stay.
    package func change(
        _ name: ConnectorName, from shown: ConnectSettings, to edited: ConnectSettings
    ) async throws {
        var patch = JSONMembers()
        for pair in shown.pairs + edited.pairs
        where shown[pair.name]?.exact != edited[pair.name]?.exact {
            patch[pair.name] = JSONValue.optional(edited[pair.name])
        }
        if patch.isEmpty { return }
        let target = Self.path(name.text) + "/config"
        let masks = [Self.masking(try await get(target)), Self.masking(.object(patch))]
        do {
            _ = try await endpoint.call(
                "PATCH", target, body: .object(patch), authorization: authorization)
        } catch let problem as SQLConnectorProblem {
            throw SQLConnectorProblem(
                masks.reduce(problem.description) { $1($0) }, status: problem.status)
        }
    }
}
