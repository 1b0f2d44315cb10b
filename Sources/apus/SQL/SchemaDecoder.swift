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
        case decoded(Bytes, isTyped: Bool)
        case failed(String)
    }

    /// Keys that are binary numbers seem to name ever new schemas, and each would cost a request.
    private static let mostUnknownSchemas = 100
    /// A few bytes can decode to very many.
    private static let pieceBytes = 1 << 20

    /// The schemas that keys have named. Once too many of them were unknown, no new one is tried.
    private var keySchemas: Set<SchemaIdentifier> = []
    private var unknownCount = 0
    private let options: RegistryOptions
    private let shell: Shell
    private var state = State.unused

    init(_ options: RegistryOptions, _ shell: Shell) {
        (self.options, self.shell) = (options, shell)
    }

    func beginTopic() { (keySchemas, unknownCount) = ([], 0) }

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

    nonisolated(nonsending) func deliver(
        _ records: [SQLRecord], of scan: SQLScan, to take: SQLTopics.TakeDecoded
    ) async throws -> Bool {
        let framed = records.indices.compactMap {
            Self.frames(of: records[$0], at: $0, scan, header: records[$0].header)
        }
        return try await deliver(records, framed, to: take)
    }

    /// Decodes the records that are framed, and gives all to `take`, in pieces. Returns whether to go on.
    nonisolated(nonsending) func deliver(
        _ records: [SQLRecord], _ framed: [Frames], to take: SQLTopics.TakeDecoded
    )
        async throws -> Bool
    {
        if framed.isEmpty { return try await take(records) }
        var (piece, bytes, rest) = ([SQLRecord](), 0, framed[...])
        for index in records.indices {
            var record = records[index]
            if rest.first?.index == index {
                try await decode(&record, rest.removeFirst())
                bytes += (record.value?.count ?? 0) + (record.decodedKey?.json.count ?? 0)
            }
            piece.append(record)
            guard bytes >= Self.pieceBytes else { continue }
            guard try await take(exchange(&piece, with: [])) else { return false }
            bytes = 0
        }
        return try await take(piece)
    }

    private nonisolated(nonsending) func decode(_ record: inout SQLRecord, _ frames: Frames)
        async throws
    {
        if let key = frames.key,
            keySchemas.contains(key.identifier) || unknownCount < Self.mostUnknownSchemas
        {
            let isNew = keySchemas.insert(key.identifier).inserted
            if case .decoded(let json, let isTyped) = try await decode(key) {
                record.decodedKey = (json, isTyped)
            } else if isNew {
                unknownCount += 1
                if unknownCount == Self.mostUnknownSchemas, case .connected = state {
                    shell.errors.write(
                        "apus: warning: keys seem to name \(unknownCount) unknown schemas, so those with "
                            + "further ones stay undecoded\n")
                }
            }
        }
        guard let value = frames.value else { return }
        switch try await decode(value) {
        case .decoded(let json, let isTyped): (record.value, record.isTyped) = (json, isTyped)
        // This is how Java writes a small BIGINT.
        case .failed where value.identifier == .id(0) && record.value?.count == 8: break
        case .failed(let reason): record.problem = reason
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
                return .decoded(Bytes(json), isTyped: type != .json)
            case .failure(let error): return .failed("\(error)")
            }
        } catch is SchemaRegistryError where !isNamed {
            state = .absent
            return try await decode(frame)
        }
    }
}
