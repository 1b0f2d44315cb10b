internal import ApusConnectData
internal import ApusPrimitives

/// Debezium's `ByLogicalTableRouter`: sends the changes of several tables to one topic, and renames their schemas after it.
///
/// A further field of the key keeps the tables' rows apart.
final class LogicalTableRouter: RecordTransform {
    /// What is known about one of the original topics.
    private final class Route {
        let topic: String
        let identifier: ConnectValue
        /// The last schemas of its key and its value, each with what it has become.
        var schemas: [RecordPart: (old: ConnectSchema, new: ConnectSchema)] = [:]

        init(topic: String, identifier: String) {
            self.topic = topic
            self.identifier = .string(identifier)
        }

        func schema(of part: RecordPart, _ old: ConnectSchema, _ derive: () throws -> ConnectSchema)
            rethrows -> ConnectSchema
        {
            if let known = schemas[part], known.old == old { return known.new }
            let new = try derive()
            schemas[part] = (old, new)
            return new
        }
    }

    private var topics: TopicRewriting
    private var identifiers: TopicRewriting?
    /// nil if keys get no further field.
    private let keyField: String?
    private var routes = NameMemo<Route?>()

    init(_ settings: SettingsReader) {
        topics = TopicRewriting(settings, "topic.regex", "topic.replacement")
        if settings.has("key.field.regex") {
            identifiers = TopicRewriting(settings, "key.field.regex", "key.field.replacement")
        }
        let name = settings.text(
            "key.field.name", default: "__dbz__physicalTableIdentifier",
            "The further field of keys.")
        keyField =
            settings.flag("key.enforce.uniqueness", default: true, "Whether keys get that field.")
            ? name : nil
        settings.allowOnly("schema.name.adjustment.mode", "none")
        settings.ignore("logical.table.cache.size", "key.field.regex", "key.field.replacement")
    }

    func apply(_ record: ConnectRecord) throws -> ConnectRecord? {
        let route = try routes.value(for: record.topic) {
            try topics.rewrite(record.topic).map {
                Route(topic: $0, identifier: try identifiers?.rewrite(record.topic) ?? record.topic)
            }
        }
        guard let route else { return record }
        var record = record
        record.topic = route.topic
        if let schema = record.key.schema, !record.key.value.isNull {
            let values =
                try record.key.fieldValues(withDefaults: false)
                + (keyField == nil ? [] : [route.identifier])
            let renamed = try route.schema(of: .key, schema) {
                try schema.replacingFields(
                    schema.fields + (keyField.map { [.init($0, .string)] } ?? [])
                ).with {
                    $0.name = route.topic + ".Key"
                    $0.isOptional = schema.isOptional
                }
            }
            record.key = ConnectDatum(renamed, .structure(values))
        }
        if let schema = record.value.schema, schema.isEnvelope, !record.value.value.isNull {
            record.value.schema = route.schema(of: .value, schema) {
                Self.envelope(schema, of: route.topic)
            }
        }
        return record
    }

    private static func envelope(_ schema: ConnectSchema, of topic: String) -> ConnectSchema {
        schema.with { parts in
            parts.name = topic + ".Envelope"
            for index in ["before", "after"].compactMap(schema.index) {
                parts.fields[index].schema = schema.fields[index].schema.with {
                    $0.name = topic + ".Value"
                }
            }
        }
    }
}
