package import ApusConnectData
internal import ApusPrimitives

private let kafka = "org.apache.kafka.connect.transforms."
private let debezium = "io.debezium.transforms."

extension ConnectPlugin<any RecordTransform> {
    package static var transforms: [Self] { partTransforms + recordTransforms }

    private static var partTransforms: [Self] {
        RecordPart.allCases.flatMap { part -> [Self] in
            func name(_ short: String) -> String { "\(kafka)\(short)$\(part.rawValue)" }
            return [
                Self(name("Cast")) { PartTransform(Cast($0), part) },
                Self(name("ExtractField")) { PartTransform(ExtractField($0), part) },
                Self(name("Flatten")) { PartTransform(Flatten($0), part) },
                Self(name("HeaderFrom")) { HeaderFrom($0, part) },
                Self(name("HoistField")) { PartTransform(HoistField($0), part) },
                Self(name("InsertField")) { InsertField($0, part) },
                Self(name("MaskField")) { PartTransform(MaskField($0), part) },
                Self(name("ReplaceField")) { PartTransform(ReplaceField($0), part) },
                Self(name("SetSchemaMetadata")) { PartTransform(SetSchemaMetadata($0), part) },
                Self(name("TimestampConverter")) { PartTransform(TimestampConverter($0), part) },
            ]
        }
    }

    private static var recordTransforms: [Self] {
        [
            Self(kafka + "DropHeaders") { DropHeaders($0) },
            Self(kafka + "Filter") { _ in Filter() },
            Self(kafka + "InsertHeader") { InsertHeader($0) },
            Self(kafka + "RegexRouter") { RegexRouter($0) },
            Self(kafka + "TimestampRouter") { TimestampRouter($0) },
            Self(kafka + "ValueToKey") { ValueToKey($0) },
            Self(debezium + "ExtractNewRecordState", debezium + "UnwrapFromEnvelope") {
                ExtractNewRecordState($0)
            },
            Self(debezium + "outbox.EventRouter") { EventRouter($0) },
            Self(debezium + "ByLogicalTableRouter", debezium + "ToLogicalTopicRouter") {
                LogicalTableRouter($0)
            },
        ]
    }
}

extension ConnectPlugin<RecordPredicate> {
    package static var predicates: [Self] {
        [
            Self(kafka + "predicates.HasHeaderKey") { settings in
                let name = settings.requiredText("name", "The header's name.")
                return { record in record.headers.contains { $0.name.exact == name.exact } }
            },
            Self(kafka + "predicates.RecordIsTombstone") { _ in { $0.value.value.isNull } },
            Self(kafka + "predicates.TopicNameMatches") { settings in
                let source = settings.requiredText(
                    "pattern", "A regular expression that must match the whole name.")
                let pattern = settings.checking("pattern") { try NamePattern(source) }
                var memo = NameMemo<Bool>()
                return { record in
                    memo.value(for: record.topic) { pattern?.matches(record.topic) == true }
                }
            },
        ]
    }
}
