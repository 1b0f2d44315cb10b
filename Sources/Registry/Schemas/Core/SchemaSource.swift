internal import ApusPrimitives

/// The language of a schema. The raw values are the registry's.
package enum SchemaType: String, Sendable, CaseIterable {
    case avro = "AVRO"
    case protobuf = "PROTOBUF"
    case json = "JSON"

    /// As people write it.
    package var title: String {
        switch self {
        case .avro: "Avro"
        case .protobuf: "Protobuf"
        case .json: "JSON Schema"
        }
    }
}

/// Points to another registered schema. Names are compared by their bytes.
package struct SchemaReference: Sendable, Hashable, Comparable {
    /// What the text calls it: an Avro full name, an import path or a `$ref`.
    package var name: String
    package var subject: String
    package var version: Int32

    package init(name: String, subject: String, version: Int32) {
        (self.name, self.subject, self.version) = (name, subject, version)
    }

    package static func == (left: Self, right: Self) -> Bool {
        left.name.exact == right.name.exact && left.target == right.target
    }

    package static func < (left: Self, right: Self) -> Bool {
        (left.name.exact, left.subject.exact, left.version)
            < (right.name.exact, right.subject.exact, right.version)
    }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(name.exact)
        hasher.combine(target)
    }

    package var target: SubjectVersion { SubjectVersion(subject, version) }
}

/// One version of a subject.
package struct SubjectVersion: Sendable, Hashable, CustomStringConvertible {
    private let name: ExactString
    package let version: Int32

    package init(_ subject: String, _ version: Int32) {
        (name, self.version) = (subject.exact, version)
    }

    package var subject: String { name.text }
    package var description: String { "version \(version) of subject '\(subject)'" }

    /// As the target of a reference from `referrer`. Without a context it is in the referrer's.
    package func near(_ referrer: String) -> SubjectVersion {
        guard Self.context(of: subject).isEmpty else { return self }
        return SubjectVersion(Self.context(of: referrer) + subject, version)
    }

    /// The `:.name:` at the start of a subject; empty for the default context.
    package static func context(of subject: String) -> String {
        guard subject.hasPrefix(":."), let end = subject.dropFirst().firstIndex(of: ":") else {
            return ""
        }
        return String(subject[...end])
    }
}

/// A schema as a registry stores it: text that has not been parsed.
package struct SchemaSource: Sendable, Hashable {
    package var type: SchemaType
    package var text: String
    package var references: [SchemaReference]

    package init(type: SchemaType, text: String, references: [SchemaReference] = []) {
        (self.type, self.text, self.references) = (type, text, references)
    }

    package static func == (left: Self, right: Self) -> Bool {
        left.type == right.type && left.text.exact == right.text.exact
            && left.references == right.references
    }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(text.exact)
        hasher.combine(references)
    }
}
