internal import ApusArguments
internal import ApusSchemaClient
internal import ApusSchemaSQL
internal import ApusSchemas

/// Looks for a registry when the first record with a schema comes. It is no error if nobody has named one and none is found.
final class SchemaFinder {
    private enum State {
        case unused, absent
        case connected(SchemaRegistry, isNamed: Bool)
    }

    private let options: RegistryOptions
    private let shell: Shell
    private var state = State.unused

    init(_ options: RegistryOptions, _ shell: Shell) {
        self.options = options
        self.shell = shell
    }

    func decoder() -> SchemaDecoder {
        SchemaDecoder(find: find) { [shell] in shell.errors.write("apus: warning: \($0)\n") }
    }

    private nonisolated(nonsending) func find(_ identifier: SchemaIdentifier) async throws
        -> SchemaDecoder.Finding
    {
        if case .unused = state {
            state = try options.connectIfAny(shell).map(State.connected) ?? .absent
        }
        guard case .connected(let registry, let isNamed) = state else {
            return .noRegistry(advice: "add --registry URL")
        }
        do {
            switch try await registry.schema(identifier) {
            case .failure(let error): return .unknown("\(error)")
            case .success(let schema): return .schema(schema)
            }
        } catch is SchemaRegistryError where !isNamed {
            state = .absent
            return try await find(identifier)
        }
    }
}
