internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemas
internal import ApusSecurity

/// What an id stands for. It is never parsed here, because old text may not parse.
///
/// The text is held once, inside the prepared response to a lookup by id.
final class StoredSchema: Sendable {
    /// Another registry may have stored a type that we do not know.
    let typeName: String
    let references: [SchemaReference]
    let annotations: Annotations
    let guid: SchemaGUID
    /// Whether the record gives the GUID, as `md5`.
    let hasStoredGUID: Bool
    /// See `wordHash(of:)`.
    let wordHash: UInt64
    /// A JSON object with all but the GUID. `schema` is its last member.
    let body: Bytes
    private let textStart: Int

    init(
        typeName: String, text: String, references: [SchemaReference], annotations: Annotations,
        guid stored: SchemaGUID? = nil
    ) {
        (self.typeName, self.references, self.annotations) = (typeName, references, annotations)
        hasStoredGUID = stored != nil
        guid = stored ?? Self.guid(text, references, annotations)
        wordHash = Self.wordHash(of: text)
        var writer = JSONWriter()
        writer.beginObject()
        if typeName != SchemaType.avro.rawValue {
            writer.member("schemaType", JSONValue.string(typeName))
        }
        if !references.isEmpty {
            writer.member("references", JSONValue.array(references.map(\.json)))
        }
        if let metadata = annotations.metadata { writer.member("metadata", metadata) }
        if let ruleSet = annotations.ruleSet { writer.member("ruleSet", ruleSet) }
        writer.name("schema")
        textStart = writer.count
        writer.write(text)
        writer.endObject()
        body = writer.finish().detached
    }

    var text: String { (try? JSONValue(body.slice(textStart..<body.count - 1)))?.text ?? "" }

    /// The same schema in another spelling, such as `format=serialized`.
    func with(text: String) -> StoredSchema {
        StoredSchema(
            typeName: typeName, text: text, references: references, annotations: annotations,
            guid: guid)
    }

    /// One object with the members of `head`, of this schema and of `tail`.
    func json(between head: JSONMembers, and tail: JSONMembers = JSONMembers()) -> Bytes {
        if head.isEmpty, tail.isEmpty { return body }
        var writer = ByteWriter(capacity: body.count + 128)
        let first = JSONValue.object(head).bytes()
        writer.write(raw: first.slice(0..<first.count - 1))
        if !head.isEmpty { writer.write(UInt8(ascii: ",")) }
        writer.write(raw: body.slice(1..<body.count - (tail.isEmpty ? 0 : 1)))
        if !tail.isEmpty {
            let last = JSONValue.object(tail).bytes()
            writer.write(UInt8(ascii: ","))
            writer.write(raw: last.slice(1..<last.count))
        }
        return writer.finish()
    }

    /// Whether `other` can be this schema as another registry prints it.
    func isRespelled(as other: StoredSchema) -> Bool {
        if body == other.body { return true }
        guard typeName == other.typeName, references.sorted() == other.references.sorted() else {
            return false
        }
        guard let json = try? JSONValue(parsing: text) else { return wordHash == other.wordHash }
        return json == (try? JSONValue(parsing: other.text))
    }

    /// A hash of the text's names and numbers that ignores their order and all punctuation. It finds
    /// the schemas that another registry has printed in its own way, without parsing them all.
    static func wordHash(of text: String) -> UInt64 {
        var (sum, word): (UInt64, UInt64) = (0, 0)
        func endWord() {
            sum &+= (word ^ word >> 29) &* 0xbf58_476d_1ce4_e5b9
            word = 0
        }
        for byte in text.utf8 {
            if (byte | 0x20) &- 0x61 < 26 || byte &- 0x30 < 10 || byte >= 0x80 {
                word = (word ^ UInt64(byte)) &* 0x9e37_79b9_7f4a_7c15
            } else {
                endWord()
            }
        }
        endWord()
        return sum
    }

    /// Records carry the GUID, so it is exactly Confluent's.
    private static func guid(
        _ text: String, _ references: [SchemaReference], _ annotations: Annotations
    ) -> SchemaGUID {
        var rest: [UInt8] = []
        for reference in references {
            rest += reference.name.utf8
            rest += reference.subject.utf8
            rest += [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: reference.version >> $0) }
        }
        if annotations != Annotations() { rest += annotations.digestInput }
        let digest = MD5.digest(of: [Bytes(text), Bytes(rest)])
        return SchemaGUID(digest.reduce(0) { $0 << 8 | UInt128($1) })
    }
}

/// One version of a subject.
struct StoredVersion: Sendable {
    let number: Int32
    let id: Int32
    var isDeleted = false
    var schema: StoredSchema
    /// Members of the record that we do not know. They are written again with it.
    var unknown = JSONMembers()

    /// The members that every answer about a version starts with.
    func head(of subject: Subject) -> JSONMembers {
        ["subject": .string(subject.description), "version": .integer(number), "id": .integer(id)]
    }

    /// The value of its record.
    func value(in subject: Subject) -> Bytes {
        var (head, tail) = (head(of: subject), unknown)
        if schema.hasStoredGUID {
            head["md5"] = .string(schema.guid.description.filter { $0 != "-" })
        }
        tail["deleted"] = .bool(isDeleted)
        return schema.json(between: head, and: tail)
    }
}

extension StoredVersion {
    private static let known: Set = [
        "subject", "version", "id", "md5", "schemaType", "references", "metadata", "ruleSet",
        "schema", "deleted",
    ]

    /// Reads the value of a record. nil if it is not that of a schema.
    init?(_ value: JSONValue, number: Int32) {
        guard let members = value.members, let id = members["id"]?.index,
            let text = members["schema"]?.text,
            let references = SchemaReference.list(members["references"])
        else { return nil }
        var asStored = Annotations()
        asStored.metadata = members["metadata"].flatMap { $0.isNull ? nil : $0 }
        asStored.ruleSet = members["ruleSet"].flatMap { $0.isNull ? nil : $0 }
        let tidied = try? Annotations(metadata: asStored.metadata, ruleSet: asStored.ruleSet)
        let schema = StoredSchema(
            typeName: members["schemaType"]?.text ?? SchemaType.avro.rawValue, text: text,
            references: references, annotations: tidied ?? asStored,
            guid: members["md5"]?.text.flatMap { SchemaGUID(text: $0) })
        let unknown = members.filter { !Self.known.contains($0.name) }.map { ($0.name, $0.value) }
        self.init(
            number: number, id: id, isDeleted: members["deleted"]?.flag == true, schema: schema,
            unknown: JSONMembers(unknown))
    }
}

extension SchemaReference {
    /// Reads the member `references`, which may be absent. nil if it is malformed.
    static func list(_ value: JSONValue?) -> [SchemaReference]? {
        guard let value, !value.isNull else { return [] }
        let list = value.elements?.compactMap { element -> SchemaReference? in
            // Karapace's clients may quote the version.
            let version = element["version"]
            guard let name = element["name"]?.text, let subject = element["subject"]?.text,
                let number = (version?.numberText ?? version?.text).flatMap({ Int32($0) })
            else { return nil }
            return SchemaReference(name: name, subject: subject, version: number)
        }
        return list?.count == value.elements?.count ? list : nil
    }

    fileprivate var json: JSONValue {
        ["name": .string(name), "subject": .string(subject), "version": .integer(version)]
    }
}
