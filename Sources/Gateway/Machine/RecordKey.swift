internal import ApusJSONText
internal import ApusPrimitives

/// A record of the topic `_schemas`.
struct StoredRecord: Sendable, Equatable {
    let key: Bytes
    /// nil for a tombstone.
    let value: Bytes?

    /// The most bytes that we write. Brokers accept a little more by default.
    static let sizeLimit = 1_000_000
}

/// What the key of a record means, however it is spelled.
enum RecordKey: Sendable, Hashable, Comparable {
    case schema(VersionKey)
    case config(Subject)
    case mode(Subject)
    case deleteSubject(Subject)
    case clearSubject(Subject)
    case context(Subject)
    /// Its value has the highest ids. Other registries skip it.
    case noop

    /// nil for an unknown type, or if a member is missing.
    init?(_ json: JSONValue) {
        let name = json["subject"]?.text
        let subject = Subject(name ?? "")
        switch json["keytype"]?.text {
        case "SCHEMA":
            guard name != nil, let number = json["version"]?.index else { return nil }
            self = .schema(VersionKey(subject, number))
        case "CONFIG": self = .config(subject)
        case "MODE": self = .mode(subject)
        case "DELETE_SUBJECT": self = .deleteSubject(subject)
        case "CLEAR_SUBJECT": self = .clearSubject(subject)
        case "CONTEXT":
            guard let context = json["context"]?.text, context.utf8.first == UInt8(ascii: ".")
            else { return nil }
            self = .context(Subject(":\(context):").context)
        case "NOOP": self = .noop
        default: return nil
        }
    }

    /// Confluent's spelling. Compaction compares bytes, so the order of the members matters.
    var bytes: Bytes {
        func scoped(_ type: String, _ scope: Subject) -> JSONValue {
            let name: JSONValue = scope == .defaultContext ? .null : .string(scope.description)
            return ["keytype": .string(type), "subject": name, "magic": 0]
        }
        let json: JSONValue =
            switch self {
            case .schema(let key):
                [
                    "keytype": "SCHEMA", "subject": .string(key.subject.description),
                    "version": .integer(key.number), "magic": 1,
                ]
            case .config(let scope): scoped("CONFIG", scope)
            case .mode(let scope): scoped("MODE", scope)
            case .deleteSubject(let subject): scoped("DELETE_SUBJECT", subject)
            case .clearSubject(let scope): scoped("CLEAR_SUBJECT", scope)
            case .context(let context):
                [
                    "keytype": "CONTEXT", "tenant": "default",
                    "context": .string(context.contextName), "magic": 0,
                ]
            case .noop: ["keytype": "NOOP", "magic": 0]
            }
        return json.bytes()
    }
}
