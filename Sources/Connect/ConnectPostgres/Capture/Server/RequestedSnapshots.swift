internal import ApusConnectData
internal import ApusJSONText
internal import ApusPrimitives

/// The incremental snapshots that are still to be read. They are part of the position.
///
/// Bound: a table is in it once for each filter, and it has `limit` requests at most.
struct RequestedSnapshots {
    struct Request {
        /// The table that stores the rows.
        let store: UInt32
        /// A condition in SQL.
        var filter: String?
        /// The columns by which the rows are ordered.
        var key: [String] = []
        /// The texts of the last key that has been read, and of the highest when the snapshot began.
        var after: [String] = []
        var end: [String] = []
    }

    static let limit = 10_000

    var queue: [Request] = []
    var isPaused = false

    init() {}

    init(_ json: JSONValue) throws {
        func texts(_ list: JSONValue?) -> [String] { list?.elements?.compactMap(\.text) ?? [] }
        isPaused = json["paused"]?.flag == true
        queue = try (json["tables"]?.elements ?? []).map { each in
            guard let store = each["id"]?.int64.flatMap({ UInt32(exactly: $0) }) else {
                throw ConnectError(
                    .settings, "the offset's snapshots are damaged; leave them as they were, or out"
                )
            }
            return Request(
                store: store, filter: each["filter"]?.text, key: texts(each["key"]),
                after: texts(each["after"]), end: texts(each["end"]))
        }
    }

    /// nil if there is nothing to keep.
    var json: JSONValue? {
        if queue.isEmpty, !isPaused { return nil }
        let tables = queue.map { request -> JSONValue in
            var members = JSONMembers()
            members["id"] = .integer(request.store)
            members["filter"] = request.filter.map(JSONValue.string)
            for (name, texts) in [
                ("key", request.key), ("after", request.after), ("end", request.end),
            ]
            where !texts.isEmpty {
                members[name] = .array(texts.map(JSONValue.string))
            }
            return .object(members)
        }
        return ["paused": .bool(isPaused), "tables": .array(tables)]
    }

    /// A request that is under way begins again. Returns false if there is no room.
    @discardableResult mutating func add(_ store: UInt32, filter: String? = nil) -> Bool {
        queue.removeAll { $0.store == store && $0.filter?.exact == filter?.exact }
        guard queue.count < Self.limit else { return false }
        queue.append(Request(store: store, filter: filter))
        return true
    }
}
