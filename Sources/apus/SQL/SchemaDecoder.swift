internal import ApusArguments
internal import ApusPrimitives
internal import ApusSQL
internal import ApusSchemaClient
internal import ApusSchemas

/// Turns keys and values that have a schema into JSON for a query. Used by one task.
///
/// It looks for a registry when the first such record comes. A small integer looks like one too, so it is no error if
/// nobody has named a registry and none is found.
final class SchemaDecoder {
    private enum State {
        case unused, absent
        case connected(SchemaRegistry, isNamed: Bool)
    }

    /// What a record's key and value seem to be framed with.
    struct Frames {
        let index: Int
        let key: SchemaFrame?
        let value: SchemaFrame?
    }

    private enum Outcome {
        case decoded(Bytes, hasDecimals: Bool)
        case failed(String)
    }

    /// Keys that are binary numbers would each cost a request. After so many without a success, none is tried.
    private static let mostKeyMisses = 10

    private var keyMisses = 0
    private let options: RegistryOptions
    private let shell: Shell
    private var state = State.unused

    init(_ options: RegistryOptions, _ shell: Shell) {
        (self.options, self.shell) = (options, shell)
    }

    func beginTopic() { keyMisses = 0 }

    /// nil if there is nothing to decode.
    ///
    /// - Parameter header: finds the record's last header of a name.
    static func frames(
        of record: SQLRecord, at index: Int, _ scan: SQLScan, header: (String) -> Bytes?
    ) -> Frames? {
        let key =
            scan.needsKeys
            ? record.key.flatMap { SchemaFrame($0, header: header(SchemaFrame.keyHeader)) } : nil
        let value =
            scan.needsValues
            ? record.value.flatMap { SchemaFrame($0, header: header(SchemaFrame.valueHeader)) }
            : nil
        return key == nil && value == nil ? nil : Frames(index: index, key: key, value: value)
    }

    nonisolated(nonsending) func decode(_ records: inout [SQLRecord], _ framed: [Frames])
        async throws
    {
        for frames in framed {
            if let key = frames.key, keyMisses < Self.mostKeyMisses {
                if case .decoded(let json, let hasDecimals) = try await decode(key) {
                    (records[frames.index].decodedKey, keyMisses) = ((json, hasDecimals), .min)
                } else {
                    keyMisses += 1
                }
            }
            guard let value = frames.value else { continue }
            switch try await decode(value) {
            case .decoded(let json, let hasDecimals):
                (records[frames.index].value, records[frames.index].hasDecimals) = (
                    json, hasDecimals
                )
            case .failed(let reason): records[frames.index].problem = reason
            }
        }
    }

    private nonisolated(nonsending) func decode(_ frame: SchemaFrame) async throws -> Outcome {
        if case .unused = state {
            state = try options.connectIfAny(shell).map(State.connected) ?? .absent
        }
        guard case .connected(let registry, let isNamed) = state else {
            return .failed("it seems to have a schema; add --registry URL")
        }
        do {
            switch try await registry.json(of: frame, unions: .bare, isForQueries: true) {
            case .success(let (json, type)):
                return .decoded(Bytes(json), hasDecimals: type == .avro)
            case .failure(let error): return .failed("\(error)")
            }
        } catch is SchemaRegistryError where !isNamed {
            state = .absent
            return try await decode(frame)
        }
    }
}
