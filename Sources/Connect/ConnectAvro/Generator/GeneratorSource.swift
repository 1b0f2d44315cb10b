internal import ApusConnectData
internal import ApusEvents
internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemas

/// Confluent's `DatagenConnector`: sends random records of an Avro schema.
///
/// Its offset has the number of records and the seed of the next, so a restart goes on with the same sequence.
final class GeneratorSource: SourceTask {
    private struct Position {
        /// How many runs have sent records.
        var generation: Int64 = 0
        var count: Int64 = 0
        var seed: Int64?

        var offsets: SourceOffsets {
            var offsets = SourceOffsets()
            offsets[GeneratorSource.partition] = [
                "task.generation": .integer(generation), "current.iteration": .integer(count),
                "random.seed": .integer(seed ?? 0),
            ]
            return offsets
        }
    }

    private struct Plan {
        let connect: AvroToConnect.Plan
        let sample: Sample<AvroValue>
        let remarks: [String]
    }

    private static let partition: JSONValue = ["task.id": 0]
    private static let origins = ["quickstart", "schema.string", "schema.filename"]
    /// It sends so often at least, also if a filter drops all records.
    private static let recordsPerSend: Int64 = 1000

    private let topic: String
    private let longestPause: Int
    private let limit: Int64
    private let seed: Int64?
    private let keyField: String?
    private let text: String?
    private let path: String?

    init(_ settings: SettingsReader) {
        topic = settings.requiredText("kafka.topic", "The topic that gets the records.")
        longestPause = settings.integer(
            "max.interval", default: 500, in: .min...Int(Int32.max),
            "The longest pause between two records, in milliseconds.")
        let iterations = settings.integer(
            "iterations", default: -1, in: .min ... .max, "How many records; below 1 for no end.")
        limit = iterations > 0 ? Int64(iterations) : .max
        seed = settings.optionalInteger(
            "random.seed", in: .min ... .max, "The same seed gives the same records."
        ).map(Int64.init)
        let quickstart = Self.quickstart(settings)
        keyField =
            settings.optionalText("schema.keyfield", "The field that is the key too.")
            ?? quickstart?.keyField
        text =
            settings.optionalText("schema.string", "An Avro schema with arg.properties.")
            ?? quickstart?.schema.compact
        path = settings.path("schema.filename", "A file with such a schema.")
        if settings.has("output.data.format") {
            settings.ignore("output.data.format")
            settings.notice("output.data.format has no effect; value.converter chooses the format")
        }
        let stated = Self.origins.filter(settings.has)
        if stated.count != 1 {
            settings.refuse(
                stated.last ?? "quickstart",
                "set exactly one of " + Self.origins.joined(separator: ", "))
        } else if let text {
            _ = settings.checking(quickstart == nil ? "schema.string" : "schema.keyfield") {
                try plan(text, after: 0)
            }
        }
    }

    private static func quickstart(_ settings: SettingsReader) -> Quickstart? {
        guard let name = settings.optionalText("quickstart", "A built-in schema.") else {
            return nil
        }
        if let known = Quickstart(rawValue: name.lowercased()) { return known }
        let names = Quickstart.allCases.map(\.rawValue).joined(separator: ", ")
        settings.refuse(
            "quickstart", "Apus has \(names); for other data, set schema.string or schema.filename")
        return nil
    }

    private func plan(_ text: String, after count: Int64) throws -> Plan {
        let avro = try AvroSchema(text: text)
        guard avro[avro.root].kind == .record else {
            throw ConnectError(.settings, "the schema must be a record")
        }
        let connect = try AvroToConnect.plan(for: avro, AvroMapping())
        if let keyField, connect.schema.index(of: keyField) == nil {
            let names = connect.schema.fields.prefix(30).map(\.name).joined(separator: ", ")
            throw ConnectError(
                .settings, "schema.keyfield must be one of the schema's fields: \(names)")
        }
        var samples = AvroSamples(avro, after: count)
        let sample = try samples.sample(of: avro.root)
        return Plan(connect: connect, sample: sample, remarks: samples.remarks)
    }

    func check(_ offsets: SourceOffsets) throws {
        guard offsets.entries.allSatisfy({ $0.partition == Self.partition }) else {
            throw ConnectError(.settings, "the partition must be \(Self.partition.compact)")
        }
        _ = try position(in: offsets)
    }

    private func position(in offsets: SourceOffsets) throws -> Position {
        guard let json = offsets[Self.partition] else { return Position(seed: seed) }
        guard let count = json["current.iteration"]?.int64, count >= 0 else {
            throw ConnectError(.settings, "the offset must be like {\"current.iteration\":30}")
        }
        return Position(
            generation: json["task.generation"]?.int64 ?? 0, count: count,
            seed: json["random.seed"]?.int64 ?? seed)
    }

    func read(
        after offsets: SourceOffsets, into output: any SourceOutput, _ context: any ConnectorContext
    ) async throws {
        let runtime = context.host.runtime
        var position = try position(in: offsets)
        let plan: Plan
        do {
            plan = try self.plan(try await schemaText(context.host), after: position.count)
        } catch let error where !(error is CancellationError) {
            throw ConnectError(.settings, "schema.filename: \(error)")
        }
        plan.remarks.prefix(10).forEach(context.warn)
        context.noteConnected()
        let generation = position.generation
        position.generation &+= 1
        while position.count < limit {
            var dice = Dice(
                seed: position.seed.map(UInt64.init(bitPattern:)) ?? runtime.world.random.next())
            let value = ConnectDatum(
                plan.connect.schema, plan.connect.convert(try plan.sample(&dice)))
            try await output.add(record(value, generation: generation, number: position.count))
            position.seed = Int64(bitPattern: dice.seed)
            position.count += 1
            let pause = longestPause > 0 ? runtime.world.random.next() % UInt64(longestPause) : 0
            let isLast = position.count == limit
            if pause > 0 || isLast || output.isFull
                || position.count.isMultiple(of: Self.recordsPerSend)
            {
                try await output.send(upTo: position.offsets)
                if !isLast { try await runtime.sleep(milliseconds: Int64(pause)) }
            }
        }
        context.inform(
            "has made all its \(Int(limit).counted("record")); raise iterations for more")
    }

    private func record(_ value: ConnectDatum, generation: Int64, number: Int64) -> ConnectRecord {
        let headers = [
            ("task.generation", generation), ("task.id", 0), ("current.iteration", number),
        ]
        return ConnectRecord(
            topic: topic, key: keyField.flatMap { value[$0] } ?? .null, value: value,
            headers: headers.map { ConnectHeader($0, ConnectDatum(Self.long, .integer($1))) })
    }

    private static let long = ConnectSchema(.int64)

    private nonisolated(nonsending) func schemaText(_ host: ConnectHost) async throws -> String {
        guard let path else { return text ?? "" }
        return try await host.runtime.offloading {
            let allowed = try host.allowedPath(path)
            let files = host.runtime.world.files
            // Opening a pipe may block for ever.
            guard try files.attributes(allowed)?.kind == .file else {
                throw ConnectError(.settings, "\(path) is missing, or is not a regular file")
            }
            guard let text = try files.readAll(allowed, limit: SchemaLimits().textBytes).text else {
                throw FileError(operation: "read", path: path, code: FileError.notText)
            }
            return text
        }
    }
}
