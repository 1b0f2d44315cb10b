internal import ApusArguments
internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemas

/// What `encode` and `decode` share: a schema from a file, and one line of output for each of input.
private struct LineConversion {
    static let options =
        RegistryOptions.known + [
            Option("--message", "NAME"), Option("--wrapped-unions"), SchemaFile.typeOption,
            SchemaFile.referenceOption, SchemaFile.importOption,
        ]
    static let help = """
          --message NAME      the Protobuf message; default the file's first
          --wrapped-unions    Avro's own JSON, which names each union's branch
        \(SchemaFile.typeHelp)
        \(SchemaFile.referenceHelp)
        \(SchemaFile.importHelp)
        \(RegistryOptions.help)
        """

    private let registry: RegistryOptions
    private let file: SchemaFile
    private let message: String?
    private let unions: UnionStyle

    init(_ options: Options) throws(UsageError) {
        registry = try RegistryOptions(options)
        file = try SchemaFile(options.operand("FILE"), options)
        message = options.text("--message")
        unions = options.has("--wrapped-unions") ? .wrapped : .bare
    }

    func run(
        _ session: ClusterSession,
        _ convert: (Bytes, ParsedSchema, DataOptions, inout SchemaBudget) throws -> Bytes
    ) async throws -> ExitCode {
        let schema = try await file.parse(registry, session.shell)
        let options = DataOptions(message: try schema.path(ofMessage: message), unions: unions)
        var (lines, code) = (TypedLines(), ExitCode.success)
        while session.output.isOpen {
            let piece = try await session.shell.input.read()
            let ended: [Bytes]
            do { ended = try lines.add(piece) } catch {
                throw SchemaError(.invalidData, "a line \(error.reason)")
            }
            for line in ended {
                var budget = SchemaBudget()
                do {
                    session.output.write(content: try convert(line, schema, options, &budget))
                    session.output.write("\n" as StaticString)
                } catch {
                    session.output.write(line: "error: \(error)")
                    code = .failed
                }
            }
            session.output.flush()
            if piece.isEmpty { break }
        }
        return code
    }
}

/// `apus schema encode`.
struct SchemaEncode: ClusterCommand {
    static let help = """
        usage: apus schema encode FILE [OPTION]...

        Encodes each line of JSON on standard input with the schema in FILE, and prints
        the bytes in base64, without a schema's id. A line that does not fit gives
        "error: REASON", and exit code 1.

        \(LineConversion.help)

          $ echo '{"id": 17}' | apus schema encode order.avsc

        """

    static let options = LineConversion.options

    private let conversion: LineConversion

    init(_ options: Options) throws(UsageError) { conversion = try LineConversion(options) }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        try await conversion.run(session) { line, schema, options, budget in
            let value = try JSONValue(line, limits: .recordData)
            return Bytes(Base64.encode(try schema.encode(value, options: options, budget: &budget)))
        }
    }
}

/// `apus schema decode`.
struct SchemaDecode: ClusterCommand {
    static let help = """
        usage: apus schema decode FILE [OPTION]...

        The reverse of encode: prints each line of base64 as JSON.

        \(LineConversion.help)

          $ echo Ig== | apus schema decode order.avsc

        """

    static let options = LineConversion.options

    private let conversion: LineConversion

    init(_ options: Options) throws(UsageError) { conversion = try LineConversion(options) }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        try await conversion.run(session) { line, schema, options, budget in
            guard let data = Base64.decode(bytes: line) else {
                throw SchemaError(.invalidData, "the line is not base64")
            }
            return Bytes(try schema.decode(data, options: options, budget: &budget))
        }
    }
}

extension JSONLimits {
    /// Wrapped unions double the levels of data, and `--json` adds one.
    static var recordData: JSONLimits {
        JSONLimits(bytes: LineSplitter.defaultLimit, depth: 2 * SchemaLimits().depth + 2)
    }
}

extension ParsedSchema {
    /// - Parameter name: that of `--message`; nil for the first message.
    func path(ofMessage name: String?) throws(UsageError) -> [Int32] {
        guard let name else { return [0] }
        guard let path = messagePath(named: name) else {
            throw UsageError(reason: "--message \(name): the schema has no such Protobuf message")
        }
        return path
    }
}
