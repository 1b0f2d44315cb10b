internal import ApusPrimitives

/// A stream or a table: a topic with columns.
package struct DeclaredSource: Sendable, Equatable {
    package struct Window: Sendable, Equatable {
        package enum Kind: String, Sendable {
            case tumbling = "TUMBLING"
            case hopping = "HOPPING"
            case session = "SESSION"
        }

        package let kind: Kind
        /// In milliseconds. Of sessions, their gap.
        let size: Int64
    }

    /// Each row ends with these.
    static let placeFields = [
        SQLField("ROWTIME", .bigint), SQLField("ROWPARTITION", .int),
        SQLField("ROWOFFSET", .bigint),
    ]
    static let windowFields = [SQLField("WINDOWSTART", .bigint), SQLField("WINDOWEND", .bigint)]

    package let name: String
    package let isTable: Bool
    var isReadOnly = false
    /// Whether it was created as the result of a query.
    package var isDerived = false
    package let topic: String
    /// The keys come first.
    package var columns: [SQLColumn]
    package let keyFormat: SQLFormat
    package let valueFormat: SQLFormat
    package var window: Window?
    /// The column that has each row's time, and its pattern if it is a string.
    package var timeColumn: String?
    var timePattern: String?
    /// Whether a `SQLSchemaMismatch` makes a dead letter. Otherwise it stops a persistent query.
    package var skipsSchemaErrors = false
    /// They are empty unless its subjects had Avro or Protobuf schemas when it was declared.
    var keyHints = SchemaHints()
    var valueHints = SchemaHints()
    /// The statement that has created it.
    package var text: String

    /// Such as "the stream ORDERS".
    package var title: String { "the \(isTable ? "table" : "stream") \(name)" }
    /// The statement that makes room for another definition. A query's topic goes too, or its old rows would stay.
    package var removal: String {
        let isPlain =
            (try? Lexer.tokens(of: name))?.first?.keyword == name && !Parser.reserved.contains(name)
        return
            "DROP \(isTable ? "TABLE" : "STREAM") \(isPlain ? name : name.inBackticks)\(isDerived ? " DELETE TOPIC" : "")"
    }

    /// Whether its records cannot be read without their schemas.
    package var usesRegistry: Bool {
        ([valueFormat] + (keyCount > 0 ? [keyFormat] : [])).contains {
            $0.kind.usesRegistry && $0.kind != .jsonSchema
        }
    }
    var keyCount: Int { columns.count { $0.role == .key } }

    /// What each of its rows has.
    var rowFields: [SQLField] {
        columns.map(\.field) + (window == nil ? [] : Self.windowFields) + Self.placeFields
    }

    package func subject(isKey: Bool) -> String { topic + (isKey ? "-key" : "-value") }

    /// The type and the format of its key or its value; nil unless each record's own schema decodes that.
    package func resolvedPart(isKey: Bool) throws -> (type: SQLType, format: SQLFormat)? {
        let format = isKey ? keyFormat : valueFormat
        guard format.kind == .avro || format.kind == .protobuf else { return nil }
        return try SourceCoder(self, at: TextPlace()).schemaType(isKey: isKey).map { ($0, format) }
    }

    package func hints(isKey: Bool) -> SchemaHints { isKey ? keyHints : valueHints }

    package mutating func setHints(_ hints: SchemaHints, isKey: Bool) {
        if isKey { keyHints = hints } else { valueHints = hints }
    }

    /// Whether it reads the other's records as the other does, with further columns at most.
    func extends(_ other: DeclaredSource) -> Bool {
        var shortened = self
        (shortened.columns, shortened.text) = (
            Array(columns.prefix(other.columns.count)), other.text
        )
        shortened.skipsSchemaErrors = other.skipsSchemaErrors
        shortened.keyHints = other.keyHints
        shortened.valueHints = other.valueHints
        let mayGrow = valueFormat.kind != .delimited && keyCount == other.keyCount
        return shortened == other && (mayGrow || columns.count == other.columns.count)
    }
}

/// A query that runs until it is terminated.
package struct PersistentQuery: Sendable, Equatable {
    /// Where it begins in the topic that has this id, or in a copy of that.
    package struct Start: Sendable, Equatable {
        package let topic: String
        package var topicID: String
        package let offsets: [Int64]
        /// Of the last records before the offsets. A copy has another id, and the same fingerprint.
        package var fingerprint: String?

        package init(topic: String, topicID: String, offsets: [Int64], fingerprint: String? = nil) {
            (self.topic, self.topicID, self.offsets) = (topic, topicID, offsets)
            self.fingerprint = fingerprint
        }
    }

    /// A table is computed again in two turns, each of which has a job of its own. A turn begins when the job before it
    /// has been removed, so no instance writes for that one any more.
    package enum Rebuild: String, Sendable {
        /// Its job deletes all rows of the result.
        case clearing
        /// Its job is the usual one.
        case cleared
    }

    /// Stands for the stages of a query's job, the layout of their state, and the dialect. A release that does not know
    /// the number refuses to run the query.
    static func planVersion(of dialect: SQLDialect) -> Int { dialect == .ksqlDB ? 1 : 2 }

    package let id: String
    /// No other query has ever had it.
    package var job: String
    package let text: String
    /// As they were when it was created, apart from `skipsSchemaErrors`, in the order of FROM and JOIN.
    package var sources: [DeclaredSource]
    package let sink: DeclaredSource
    /// Whether it is an INSERT, and so not what defines its sink.
    package let isInsert: Bool
    package var starts: [Start] = []
    /// How many partitions of a table it writes, so that no key moves if the topic grows.
    package var sinkPartitions: Int?
    var planVersion: Int
    /// nil if it has never been computed again.
    package var rebuild: Rebuild?
    /// How many columns each source had in the query's earlier forms, oldest first. Replaying the catalog finds them.
    var formerColumnCounts: [[Int]] = []

    /// nil if a later release has created it.
    package var dialect: SQLDialect? {
        SQLDialect.allCases.first { Self.planVersion(of: $0) == planVersion }
    }

    /// Whether its result stands for the present rows of its sources, which are all tables then.
    package var mirrorsTables: Bool { sources.first?.isTable == true }

    package var deadLetters: String { job + "-dead-letters" }
}
