internal import ApusConnectData
internal import ApusPrimitives

/// A converter's settings that say which schema a record gets.
struct AvroConverterSettings {
    private enum Strategy: String, CaseIterable {
        case topic = "io.confluent.kafka.serializers.subject.TopicNameStrategy"
        case record = "io.confluent.kafka.serializers.subject.RecordNameStrategy"
        case topicAndRecord = "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy"
    }

    let isKey: Bool
    let usesLatest: Bool
    private(set) var mapping = AvroMapping()
    private let strategy: Strategy
    private let registers: Bool
    private let fixedID: Int32?

    init(_ settings: SettingsReader) {
        isKey = settings.prefix.hasPrefix("key.")
        strategy = settings.choice(
            "\(isKey ? "key" : "value").subject.name.strategy", default: .topic,
            "How a subject is named.")
        registers = settings.flag(
            "auto.register.schemas", default: true, "Whether new schemas are registered.")
        usesLatest = settings.flag(
            "use.latest.version", default: false, "Whether records get the subject's latest schema."
        )
        let id = settings.integer(
            "use.schema.id", default: -1, in: -1...Int(Int32.max), "The schema that records get.")
        fixedID = id < 0 ? nil : Int32(id)
        if registers, usesLatest || fixedID != nil {
            settings.notice(
                "\(settings.prefix)\(usesLatest ? "use.latest.version" : "use.schema.id") has no effect on writing "
                    + "unless auto.register.schemas is false")
        }
        readMapping(settings)
        settings.ignore(
            "key.subject.name.strategy", "value.subject.name.strategy", "schemas.enable",
            "schema.enable", "schemas.cache.*", "max.schemas.per.subject", "latest.cache.*",
            "latest.compatibility.strict", "id.compatibility.strict", "specific.avro.reader",
            "avro.remove.java.properties", "avro.use.logical.type.converters", "decimal.format",
            "http.connect.timeout.ms", "http.read.timeout.ms", "max.retries", "retries.*")
    }

    private mutating func readMapping(_ settings: SettingsReader) {
        mapping.keepsMetadata = settings.flag(
            "connect.meta.data", default: true,
            "Whether Avro schemas note what only Connect's have.")
        mapping.isEnhanced = settings.flag(
            "enhanced.avro.schema.support", default: false, "Whether enums stay enums.")
        mapping.scrubsNames = settings.flag(
            "scrub.invalid.names", default: false,
            "Whether names are changed so that Avro allows them.")
        let replaces = settings.flag(
            "replace.null.with.default", default: false, "Whether a null field gets its default.")
        mapping.replacesNullWithDefault = !settings.flag(
            "ignore.default.for.nullables", default: !replaces,
            "Whether null stays null in a field that has a default.")
        mapping.allowsOptionalKeys = settings.flag(
            "allow.optional.map.keys", default: false,
            "Whether a map with optional strings as keys is an Avro map.")
        for name in [
            "generalized.sum.type.support", "discard.type.doc.default", "flatten.singleton.unions",
        ] {
            settings.allowOnly(name, "false")
        }
        settings.allowOnly(
            "replace.null.with.default", "\(mapping.replacesNullWithDefault)",
            advice: "ignore.default.for.nullables says the opposite")
    }

    /// - Parameter name: the full name of the schema's record, if it is one.
    func subject(of topic: String, name: String?) throws -> ExactString {
        if strategy == .topic { return "\(topic)-\(isKey ? "key" : "value")".exact }
        guard let name else {
            throw ConnectError(
                .record, "it is not a struct, so it has no name for the subject name strategy")
        }
        return (strategy == .record ? name : "\(topic)-\(name)").exact
    }

    /// What to ask the registry for records whose own schema is `text`.
    func question(for text: String, in subject: ExactString) -> RegistryAnswers.Question {
        if registers { return .register(text: text.exact, subject: subject) }
        if let fixedID { return .id(fixedID) }
        return usesLatest
            ? .latest(subject: subject, occasion: text.exact)
            : .lookUp(text: text.exact, subject: subject)
    }
}
