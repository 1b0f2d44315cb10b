package import ApusJSONText
package import ApusPrimitives
internal import LogCore

/// What an instance says about one item of a catalog.
package protocol ReportedStatus: Sendable, Equatable {
    /// The name of the list in a report's JSON.
    static var listName: String { get }
    init(json: JSONValue)
    var json: JSONValue { get }
    /// A change of this is reported at once.
    var phase: String { get }
}

/// What an instance says about itself and its work. It is stored as JSON.
package struct CatalogReport<Status: ReportedStatus>: Sendable, Equatable {
    /// An instance reports this often at least, and counts as gone after three times as long.
    package static var intervalMilliseconds: Int64 { 10_000 }

    package let instance: String
    /// It runs nothing that had ended or was replaced at this revision of the catalog.
    package let revision: Int
    package let isRunning: Bool
    package let statuses: [Status]

    package init(instance: String, revision: Int, isRunning: Bool, statuses: [Status]) {
        self.instance = instance
        self.revision = revision
        self.isRunning = isRunning
        self.statuses = statuses
    }

    init?(_ record: LogRecord, now: Int64) {
        guard let json = try? record.value.map({ try JSONValue($0.bytes) }),
            let instance = json["instance"]?.text, let revision = json["revision"]?.int
        else { return nil }
        self.init(
            instance: instance, revision: revision,
            isRunning: json["isRunning"]?.flag == true
                && record.timestamp > now - 3 * Self.intervalMilliseconds,
            statuses: (json[Status.listName]?.elements ?? []).map(Status.init))
    }

    package var stored: Bytes {
        let json: JSONValue = [
            "instance": .string(instance), "revision": .integer(revision),
            "isRunning": .bool(isRunning), Status.listName: .array(statuses.map(\.json)),
        ]
        return json.bytes()
    }
}
