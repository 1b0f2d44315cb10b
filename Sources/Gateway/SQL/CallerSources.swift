internal import ApusClient
internal import ApusEvents
internal import ApusEventsClient
internal import ApusEventsSQL
internal import ApusPrimitives
internal import ApusSQL
internal import ApusSchemaClient
internal import ApusSchemaSQL
internal import ApusSchemas
internal import LogCore

/// The topics as one caller may read them: tables from the instance's copies, and the rest with the caller's client.
struct CallerTopics: SQLTopics {
    let kafka: Kafka
    let rights: SQLRights
    let copies: TableCopies
    /// nil for PRINT, which decodes what it shows.
    let decoder: SchemaDecoder?
    /// Called when a push query has its start, so that it will see every record that is written from then on.
    var following: () -> Void = {}

    nonisolated(nonsending) func names() async throws -> [String]? {
        try await kafka.cluster.describe(topics: nil).topics.map(\.name)
    }

    nonisolated(nonsending) func size(of topic: String) async throws -> Int64? {
        try rights.require(.read, [topic])
        return try await LogTopics(kafka.log).size(of: topic)
    }

    nonisolated(nonsending) func read(_ scan: SQLScan, _ take: Take) async throws {
        try rights.require(.read, [scan.topic])
        decoder?.beginTopic()
        if scan.isTable { return try await copies.read(scan, take) }
        guard scan.follows, scan.startsAtEnd else {
            if scan.follows { following() }
            return try await LogTopics(kafka.log).read(scan, take)
        }
        let ends = try await kafka.log.backend.offsets(of: scan.topic, at: .latest)
        following()
        try await kafka.log.readBatches(of: scan.topic, from: ends, until: .cancelled) { records in
            try await take(LogRecordBlock(records, for: scan))
        }
    }

    var avroLayouts: [Int32: AvroLayout] { decoder?.layouts ?? [:] }

    nonisolated(nonsending) func decode(
        _ records: [SQLRecord], of scan: SQLScan, _ take: TakeDecoded
    )
        async throws -> Bool
    {
        guard let decoder, !scan.isDeclared else { return try await take(records) }
        return try await decoder.deliver(records, of: scan, to: take)
    }
}

/// The registry's subjects as one caller may use them.
final class CallerSchemas: SQLSchemas {
    let registry: RemoteRegistry
    let rights: UserRights?
    /// Whether the caller may read a schema, by its id.
    private let readable = Guarded<[Int32: Bool]>([:])

    init(registry: RemoteRegistry, rights: UserRights?) {
        (self.registry, self.rights) = (registry, rights)
    }

    private var all: RegistrySchemas { RegistrySchemas(registry.client) }

    func decode(_ bytes: Bytes, header: Bytes?, format: SQLFormat) throws -> WrittenValue {
        try all.decode(bytes, header: header, format: format)
    }

    func avroLayout(ofSchema id: Int32) -> AvroLayout? { all.avroLayout(ofSchema: id) }

    func fields(ofSubject subject: String, format: SQLFormat, isKey: Bool) async throws
        -> [SQLField]?
    {
        try await registry.require(.read, subject, rights)
        return try await all.fields(ofSubject: subject, format: format, isKey: isKey)
    }

    func hints(for type: SQLType, subject: String, format: SQLFormat) async throws -> SchemaHints? {
        try await registry.require(.read, subject, rights)
        return try await all.hints(for: type, subject: subject, format: format)
    }

    func encoder(
        for type: SQLType, subject: String, format: SQLFormat, isKey: Bool, keepsExisting: Bool
    ) async throws -> SQLSchemaEncoder {
        try await registry.require(.register, subject, rights)
        return try await all.encoder(
            for: type, subject: subject, format: format, isKey: isKey, keepsExisting: keepsExisting)
    }

    func find(_ identifier: SchemaIdentifier) async throws -> SchemaDecoder.Finding {
        guard case .id(let id) = identifier else {
            return .unknown("its schema is named in a header, which only apus sql reads")
        }
        do {
            return .schema(try await registry.schema(id: id, subject: nil, rights: rights).schema)
        } catch {
            if (error as? SchemaRegistryError)?.kind == .unavailable { throw error }
            return .unknown("you may not read the schema \(id), or the registry lacks it")
        }
    }

    /// The format of a topic's values, if the registry has their schema.
    func valueFormat(of topic: String) async -> SQLFormat.Kind? {
        guard
            let found = try? await registry.schema(
                subject: topic + "-value", version: nil, rights: rights)
        else { return nil }
        return found.schema.type == .avro
            ? .avro : found.schema.type == .protobuf ? .protobuf : .jsonSchema
    }

    /// For PRINT: the decoded value, if its bytes begin with the id of a schema that the caller may read.
    func decoded(_ value: SQLValue) async -> SQLValue? {
        guard case .bytes(let bytes) = value, bytes.count > 5, bytes[0] == 0 else { return nil }
        let id = bytes[1...4].reduce(Int32(0)) { $0 << 8 | Int32($1) }
        // Binary numbers look like ids too.
        if readable.withLock({ $0[id] == nil && $0.count < 1000 }) {
            let schema = try? await registry.schema(id: id, subject: nil, rights: rights)
            readable.withLock { $0[id] = schema != nil }
        }
        guard readable.withLock({ $0[id] }) == true else { return nil }
        return await all.undeclared(Bytes(bytes))
    }
}
