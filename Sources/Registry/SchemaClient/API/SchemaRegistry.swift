// Whoever imports this module sees the client and the codecs too.
@_exported public import ApusClient
internal import ApusJSONText
package import ApusSchemas
internal import Synchronization

/// A client of a schema registry: that of Apus, Confluent's, or another with the same routes.
///
///     let registry = try SchemaRegistry("http://localhost:8081")
///     let orders = try await registry.topic("orders", key: .utf8, value: .avro(Order.self))
///
/// Any number of tasks may share it. It connects when it is first used, and keeps the schemas that it
/// has fetched by id. Its thread and connections end when nothing refers to it or to its codecs.
/// Its methods throw `SchemaRegistryError` and `CancellationError`.
public final class SchemaRegistry: Sendable {
    package let connection: RegistryConnection
    let fetched = Mutex(FetchedSchemas())

    /// A client with the default settings.
    public convenience init(_ url: String) throws { try self.init(SchemaRegistrySettings(url)) }

    /// Checks the settings, and reads the files that they name.
    public init(_ settings: SchemaRegistrySettings) throws {
        connection = try RegistryConnection(settings)
    }

    /// The names of the subjects.
    public func subjects(includingDeleted: Bool = false) async throws -> [String] {
        let response = try await connection.call(
            "GET", ["subjects"], query: Self.query(deleted: includingDeleted))
        guard let names = response.elements else { throw SchemaRegistryError.lacking("subjects") }
        return names.compactMap(\.text)
    }

    /// The numbers of a subject's versions, in ascending order.
    public func versions(of subject: String, includingDeleted: Bool = false) async throws -> [Int32]
    {
        let response = try await connection.call(
            "GET", ["subjects", subject, "versions"], query: Self.query(deleted: includingDeleted))
        guard let numbers = response.elements else { throw SchemaRegistryError.lacking("versions") }
        return numbers.compactMap(\.index).sorted()
    }

    /// One version of a subject.
    ///
    /// - Parameter number: nil for the latest.
    public func version(_ number: Int32? = nil, of subject: String, includingDeleted: Bool = false)
        async throws -> SchemaVersion
    {
        let path = ["subjects", subject, "versions", number.map { "\($0)" } ?? "latest"]
        let query = Self.query(deleted: includingDeleted)
        return try SchemaVersion(await connection.call("GET", path, query: query), subject: subject)
    }

    /// Adds a schema to a subject, unless the subject has it already.
    ///
    /// - Returns: the schema's id.
    @discardableResult
    public func register(_ text: String, language: SchemaLanguage = .avro, subject: String)
        async throws -> Int32
    {
        try await register(SchemaSource(type: language.type, text: text), subject: subject)
    }

    package func register(_ source: SchemaSource, subject: String, normalizes: Bool = false)
        async throws -> Int32
    {
        let response = try await connection.call(
            "POST", ["subjects", subject, "versions"], query: Self.query(normalize: normalizes),
            body: .object(source.request))
        guard let id = response["id"]?.index else { throw SchemaRegistryError.lacking("an id") }
        return id
    }

    /// The subject's version that has this schema.
    package func lookUp(_ source: SchemaSource, subject: String, normalizes: Bool = false)
        async throws -> SchemaVersion
    {
        let response = try await connection.call(
            "POST", ["subjects", subject], query: Self.query(normalize: normalizes),
            body: .object(source.request))
        return try SchemaVersion(response, subject: subject)
    }

    private static func query(deleted: Bool = false, normalize: Bool = false) -> [(String, String)]
    {
        (deleted ? [("deleted", "true")] : []) + (normalize ? [("normalize", "true")] : [])
    }
}
