package import ApusJSONText
package import ApusSchemas

/// The language of a schema.
public struct SchemaLanguage: Sendable, Hashable, CustomStringConvertible {
    package let type: SchemaType

    /// Apache Avro.
    public static let avro = SchemaLanguage(type: .avro)
    /// Protocol Buffers.
    public static let protobuf = SchemaLanguage(type: .protobuf)
    /// JSON Schema.
    public static let json = SchemaLanguage(type: .json)

    /// The registry's name for it, such as `AVRO`.
    public var description: String { type.rawValue }
}

/// One version of a subject.
public struct SchemaVersion: Sendable {
    /// The subject's name.
    public let subject: String
    /// The version's number, from 1 on.
    public let version: Int32
    /// What records carry. Equal schemas share it across subjects.
    public let id: Int32
    package let source: SchemaSource
    /// The registry's whole response, which may also have metadata and rules.
    package let response: JSONValue

    /// The schema, as the registry stores it.
    public var text: String { source.text }
    /// The language of `text`.
    public var language: SchemaLanguage { SchemaLanguage(type: source.type) }

    init(_ response: JSONValue, subject: String) throws(SchemaRegistryError) {
        guard let version = response["version"]?.index, let id = response["id"]?.index else {
            throw .lacking("a version and an id")
        }
        (self.subject, self.version, self.id) = (subject, version, id)
        (source, self.response) = (try SchemaSource(response), response)
    }
}

extension SchemaSource {
    init(_ response: JSONValue) throws(SchemaRegistryError) {
        guard let text = response["schema"]?.text,
            let type = SchemaType(rawValue: response["schemaType"]?.text ?? "AVRO")
        else { throw .lacking("a schema in Avro, Protobuf or JSON Schema") }
        self.init(type: type, text: text)
        for json in response["references"]?.elements ?? [] {
            guard let name = json["name"]?.text, let subject = json["subject"]?.text,
                let version = json["version"]?.int.flatMap({ Int32(exactly: $0) })
            else { throw .lacking("valid references") }
            references.append(SchemaReference(name: name, subject: subject, version: version))
        }
    }

    /// The body of a request that registers, looks up or checks it.
    package var request: JSONMembers {
        var members: JSONMembers = ["schema": .string(text)]
        // Registries that know only Avro refuse the member.
        if type != .avro { members["schemaType"] = .string(type.rawValue) }
        let list = references.map { reference -> JSONValue in
            [
                "name": .string(reference.name), "subject": .string(reference.subject),
                "version": .integer(reference.version),
            ]
        }
        if !list.isEmpty { members["references"] = .array(list) }
        return members
    }
}

extension SchemaRegistryError {
    package static func lacking(_ what: String) -> Self {
        Self(.malformedResponse, "the schema registry's response lacks \(what)")
    }
}
