internal import ApusConnectData
internal import ApusHTTP
internal import ApusJSONText
internal import ApusPrimitives

/// Sets up each index for each schema that is written to it, and remembers how that schema's values are spelled there.
///
/// Bound: it starts again when it has 4,096 pairs.
final class KnownIndices {
    private static let mostPairs = 4096

    private let mapping: IndexMapping
    private let servers: SearchServers
    private var known: [ExactString: [(schema: ConnectSchema, spelling: FieldSpelling)]] = [:]
    private var count = 0

    init(_ mapping: IndexMapping, on servers: SearchServers) {
        self.mapping = mapping
        self.servers = servers
    }

    /// - Parameter isLeftToServer: if true, it only reads the index's mapping.
    func spelling(of schema: ConnectSchema, in index: ExactString, isLeftToServer: Bool)
        async throws -> FieldSpelling
    {
        let pair =
            known[index]?.last { $0.schema === schema }
            ?? known[index]?.last { $0.schema == schema }
        if let pair { return pair.spelling }
        var stored: JSONValue?
        if schema.hasDatesOrDecimals || !isLeftToServer && known[index] == nil {
            stored = isLeftToServer ? try await read(index) : try await setUp(index, for: schema)
        }
        if count >= Self.mostPairs {
            known = [:]
            count = 0
        }
        let spelling = FieldSpelling(schema, stored: stored, isLeftToServer: isLeftToServer)
        known[index, default: []].append((schema, spelling))
        count += 1
        return spelling
    }

    private static func path(_ index: ExactString) -> String {
        "/" + HTTPAddress.escaped(index.text)
    }

    /// Of an alias's indices it takes the newest. It is nil if there is no mapping.
    private static func mapping(in response: SearchServers.Response) -> JSONValue? {
        let mapped = response.json.members?.filter {
            $0.value["mappings"]?.members?.isEmpty == false
        }
        return mapped?.max { $0.name < $1.name }?.value["mappings"]
    }

    /// A missing index may get its mapping from a template. A probe makes the server create it, if a document would.
    private func read(_ index: ExactString) async throws -> JSONValue? {
        let target = Self.path(index) + "/_mapping"
        let found = try await servers.call("GET", target)
        guard found.status == 404 else { return Self.mapping(in: found) }
        let probe = DocumentChange.Target(index: index, id: "-".exact).probe
        _ = try await servers.results(of: [probe], fields: ["status"])
        return Self.mapping(in: try await servers.call("GET", target))
    }

    /// Creates the index if it is missing, and gives it the schema's mapping unless it has one, as from a template. To an
    /// existing mapping it only adds dates and decimals, whose types the server would guess wrong.
    private func setUp(_ index: ExactString, for schema: ConnectSchema) async throws -> JSONValue? {
        let path = Self.path(index)
        @discardableResult func require(_ response: SearchServers.Response) throws -> JSONValue? {
            if response.isSuccess { return Self.mapping(in: response) }
            throw ConnectError(
                .failure,
                "cannot set up the index \(index): \(response.summary); to leave that to the server, set "
                    + "schema.ignore=true")
        }
        var found = try await servers.call("GET", path + "/_mapping")
        if found.status == 404 {
            let created = try await servers.call("PUT", path)
            if created.errorType != "resource_already_exists_exception" { try require(created) }
            found = try await servers.call("GET", path + "/_mapping")
        }
        let stored = try require(found)
        let wanted =
            if let stored { mapping.additions(to: stored, for: schema) } else {
                mapping.mapping(of: schema)["properties"]
            }
        guard let wanted else { return stored }
        let body: JSONValue = ["properties": wanted]
        let changed = try await servers.call("PUT", path + "/_mapping", body: body.bytes())
        // Without the additions the documents are still exact.
        if stored == nil { try require(changed) }
        return try require(try await servers.call("GET", path + "/_mapping"))
    }
}
