internal import ApusConnectData
internal import ApusPrimitives
internal import ApusSchemas
internal import LogCore

/// Confluent's `AvroConverter`: a schema's id, and then Avro's binary encoding.
///
/// A value that does not fit is a bad record. A schema that cannot be written stops the connector, because all further
/// records would be set aside too.
///
/// Bound: it starts again when it has `mostPlans` plans for writing, or for reading.
final class AvroConverter: RecordConverter {
    private struct Key<Schema: Hashable>: Hashable {
        let schema: Schema
        let topic: ExactString
    }

    private typealias Writer = (ConnectValue) throws -> Bytes
    private typealias Reader = (Bytes) throws -> ConnectDatum

    private static let mostPlans = 4096

    private let settings: AvroConverterSettings
    private let registry: RegistryAnswers
    /// An entry holds its schema, so that no other gets its identity.
    private var writers: [Key<ObjectIdentifier?>: (schema: ConnectSchema?, write: Writer)] = [:]
    private var readers: [Key<SchemaIdentifier>: Reader] = [:]

    init(_ reader: SettingsReader) {
        registry = RegistryAnswers(reader)
        settings = AvroConverterSettings(reader)
    }

    func encode(_ datum: ConnectDatum, topic: String) throws -> Bytes? {
        if datum.value.isNull { return nil }
        let key = Key(schema: datum.schema.map(ObjectIdentifier.init), topic: topic.exact)
        if let known = writers[key] { return try known.write(datum.value) }
        let write: Writer
        do { write = try writer(for: datum.schema, topic: topic) } catch let error
            where !(error is ConverterNeed)
        {
            throw ConnectError(
                .failure, "the schema for \(topic) cannot be written as Avro: \(error)")
        }
        if writers.count >= Self.mostPlans { writers = [:] }
        writers[key] = (datum.schema, write)
        return try write(datum.value)
    }

    private func writer(for schema: ConnectSchema?, topic: String) throws -> Writer {
        let own =
            try schema.map { try AvroDefinition.of($0, settings.mapping) }
            ?? (SchemalessAvro.text, SchemalessAvro.name)
        let question = settings.question(
            for: own.text, in: try settings.subject(of: topic, name: own.name))
        let answer = try registry.answer(to: question)
        let convert: ConnectToAvro.Step = try naming(question.title) {
            if let schema {
                return try ConnectToAvro.plan(from: schema, to: answer.schema, settings.mapping)
            }
            guard SchemalessAvro.isSchemaless(answer.schema) else {
                throw ConnectError(.record, "the records have no schema, so they fit no other one")
            }
            return { try SchemalessAvro.avro(of: $0) }
        }
        let prefix = SchemaFrame.prefix(.id(answer.id), type: .avro)
        return { Bytes(try prefix + answer.schema.bytes(of: convert($0), SchemaLimits())) }
    }

    func decode(_ bytes: Bytes?, of record: LogRecord, topic: String) throws -> ConnectDatum {
        guard let bytes else { return .null }
        let name = settings.isKey ? SchemaFrame.keyHeader : SchemaFrame.valueHeader
        let header = record.hasHeaders ? record.headers.last { $0.name == name }?.value : nil
        guard let frame = SchemaFrame(bytes, header: header?.bytes) else {
            throw ConnectError(
                .record,
                "it does not begin with a schema's id, so no Avro serializer has written it; check the converter"
            )
        }
        let key = Key(schema: frame.identifier, topic: settings.usesLatest ? topic.exact : "")
        let read = try readers[key] ?? reader(for: frame.identifier, topic: topic)
        if readers.count >= Self.mostPlans { readers = [:] }
        readers[key] = read
        do { return try read(frame.contents(for: .avro).data) } catch {
            throw ConnectError(.record, "it does not fit its \(frame.identifier): \(error)")
        }
    }

    private func reader(for identifier: SchemaIdentifier, topic: String) throws -> Reader {
        let written = try registry.schema(identifier)
        var target = written
        var resolution: AvroPlan?
        if settings.usesLatest {
            let subject = try settings.subject(of: topic, name: written.name)
            target = try registry.answer(
                to: .latest(subject: subject, occasion: "\(identifier)".exact)
            ).schema
            var budget = SchemaBudget()
            resolution = try AvroPlan(
                reader: target, writer: written, options: CompatibilityOptions(), budget: &budget)
        }
        let plan =
            SchemalessAvro.isSchemaless(target)
            ? nil
            : try naming("\(identifier)") { try AvroToConnect.plan(for: target, settings.mapping) }
        return { [resolution] data in
            var budget = SchemaBudget()
            let avro =
                try resolution?.read(data, budget.limits)
                ?? written.value(of: data, budget: &budget)
            let value = plan?.convert(avro) ?? SchemalessAvro.value(of: avro)
            return value.isNull ? .null : ConnectDatum(plan?.schema, value)
        }
    }
}
