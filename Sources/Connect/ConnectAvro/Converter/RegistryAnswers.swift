internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives
internal import ApusSchemaClient
internal import ApusSchemas

/// What a converter has asked its registry. A method that lacks its answer throws a `ConverterNeed`, which fetches it.
///
/// The first need creates the client, whose thread ends with this object.
///
/// Bound: it starts again when its schemas have `mostBytes`. The client bounds those that it has fetched by id.
final class RegistryAnswers: Sendable {
    enum Question: Hashable, Sendable {
        case register(text: ExactString, subject: ExactString)
        case lookUp(text: ExactString, subject: ExactString)
        /// It is asked again for each new `occasion`, which is the schema of the records at hand.
        case latest(subject: ExactString, occasion: ExactString)
        case id(Int32)
    }

    struct Answer: Sendable {
        let id: Int32
        let schema: AvroSchema
    }

    private struct State {
        var client: SchemaRegistry?
        var answers: [Question: Answer] = [:]
        var bytes = 0
    }

    private static let mostBytes = 16 << 20

    private let address: RegistryAddress
    private let runtime: EventRuntime
    private let normalizes: Bool
    private let state = Watched(State())

    init(_ settings: SettingsReader) {
        address = RegistryAddress(settings)
        runtime = settings.host.runtime
        normalizes = settings.flag(
            "normalize.schemas", default: false, "Whether the registry normalizes schemas.")
    }

    /// The schema that a record names. If the registry says that it has none, the record is a bad one.
    func schema(_ identifier: SchemaIdentifier) throws -> AvroSchema {
        switch state.value.client?.cachedSchema(identifier) {
        case .success(let parsed)?: return try AvroSchema(parsed)
        case .failure(let error)?: throw ConnectError(.record, "\(error)")
        case nil: throw need(about: "\(identifier)") { _ = try await $0.schema(identifier) }
        }
    }

    func answer(to question: Question) throws -> Answer {
        if let known = state.value.answers[question] { return known }
        throw need(about: question.title) { [self] client in
            let (id, schema, size) = try await ask(question, of: client)
            state.update { state in
                if state.bytes > Self.mostBytes { state = State(client: state.client) }
                state.answers[question] = Answer(id: id, schema: schema)
                state.bytes += max(size + question.size, 1024)
            }
        }
    }

    private func ask(_ question: Question, of client: SchemaRegistry) async throws -> (
        id: Int32, schema: AvroSchema, size: Int
    ) {
        switch question {
        case .register(let text, let subject), .lookUp(let text, let subject):
            let schema = try AvroSchema(text: text.text)
            let source = SchemaSource(type: .avro, text: text.text)
            if case .register = question {
                let id = try await client.register(
                    source, subject: subject.text, normalizes: normalizes)
                return (id, schema, 0)
            }
            let found = try await client.lookUp(
                source, subject: subject.text, normalizes: normalizes)
            return (found.id, schema, 0)
        case .latest(let subject, _):
            let version = try await client.version(of: subject.text)
            let parsed = try await client.parse(version.source, near: subject.text)
            return (version.id, try AvroSchema(parsed), version.text.utf8.count)
        case .id(let id):
            let parsed = try await client.schema(.id(id)).get()
            return (id, try AvroSchema(parsed), parsed.source.text.utf8.count)
        }
    }

    /// Its errors are never a record's, so no record is set aside for the state of the registry.
    private func need(
        about title: String, _ fetch: @escaping @Sendable (SchemaRegistry) async throws -> Void
    )
        -> ConverterNeed
    {
        ConverterNeed { [self] in
            do { try await fetch(client()) } catch let error where !(error is CancellationError) {
                let kind = (error as? SchemaRegistryError)?.kind
                if kind == .unavailable { throw ConnectError(.outage, "\(error)") }
                throw ConnectError(
                    .failure, "\(title): \(Self.advice(for: kind))\(error)")
            }
        }
    }

    private func client() async throws -> SchemaRegistry {
        if let known = state.value.client { return known }
        let client = try await runtime.offloading(address.makeClient)
        state.update { $0.client = client }
        return client
    }

    /// It comes before the registry's message, which may be long enough to be cut.
    private static func advice(for kind: SchemaRegistryError.Kind?) -> String {
        switch kind {
        case .incompatible?:
            // Undoing a table's change does not help, because the database's log keeps the rows that were written since.
            "the registry refuses the records' new schema; if their readers can take it, set the subject's compatibility "
                + "level to NONE, and restart the connector. "
        case .notFound?:
            "register the schema first, or set the converter's auto.register.schemas=true and use.latest.version=false. "
        case .denied?: "check the converter's basic.auth.user.info. "
        default: ""
        }
    }
}

extension RegistryAnswers.Question {
    var title: String {
        switch self {
        case .register(_, let subject), .lookUp(_, let subject), .latest(let subject, _):
            "subject \(subject)"
        case .id(let id): "schema \(id)"
        }
    }

    fileprivate var size: Int {
        switch self {
        case .register(let text, _), .lookUp(let text, _), .latest(_, let text):
            text.text.utf8.count
        case .id: 0
        }
    }
}
