internal import ApusPrimitives
package import ApusSQL
internal import ApusSchemaClient
package import ApusSchemas

/// Turns keys and values that have a schema into JSON for a query on topics. Used by one task.
package final class SchemaDecoder {
    package enum Finding {
        case schema(ParsedSchema)
        /// With the reason. A small integer looks like a schema's id too, so this fails no query.
        case unknown(String)
        case noRegistry(advice: String)
    }

    package typealias Find = nonisolated(nonsending) (SchemaIdentifier) async throws -> Finding

    /// What a record's key and value seem to be framed with.
    private struct Frames {
        let index: Int
        let key: SchemaFrame?
        let value: SchemaFrame?
        /// What the query wants of the value; nil for all of it.
        let members: WantedMembers?
    }

    private enum Lookup {
        case found(QueryDecoder)
        case failed(String)
    }

    private enum Outcome {
        case decoded(Bytes, isTyped: Bool)
        case failed(String)
    }

    /// Keys that are binary numbers seem to name ever new schemas, and each would cost a request.
    private static let mostUnknownSchemas = 100
    /// A few bytes can decode to very many.
    private static let pieceBytes = 1 << 20
    /// Each decoder keeps its schema in memory.
    private static let mostDecoders = 32

    /// They are prepared for `members`.
    private var decoders: [SchemaIdentifier: QueryDecoder] = [:]
    /// For batches of columns, by the ids of the Avro schemas that have been met.
    package private(set) var layouts: [Int32: AvroLayout] = [:]
    private var members: WantedMembers?
    private var valueCount = 0
    /// The schemas that keys have named. Once too many of them were unknown, no new one is tried.
    private var keySchemas: Set<SchemaIdentifier> = []
    private var unknownCount = 0
    private var hasRegistry = true
    private let find: Find
    private let warn: (String) -> Void

    package init(find: @escaping Find, warn: @escaping (String) -> Void) {
        self.find = find
        self.warn = warn
    }

    package func beginTopic() {
        (keySchemas, unknownCount) = ([], 0)
        valueCount = 0
    }

    /// nil if there is nothing to decode.
    private static func frames(of record: SQLRecord, at index: Int, _ scan: SQLScan) -> Frames? {
        let key =
            scan.needsKeys
            ? record.key.flatMap { SchemaFrame($0, header: record.header(SchemaFrame.keyHeader)) }
            : nil
        let value =
            scan.needsValues
            ? record.value.flatMap {
                SchemaFrame($0, header: record.header(SchemaFrame.valueHeader))
            }
            : nil
        return key == nil && value == nil
            ? nil : Frames(index: index, key: key, value: value, members: scan.members)
    }

    /// Decodes the records that are framed, and gives all to `take`, in pieces. Returns whether to go on.
    package nonisolated(nonsending) func deliver(
        _ records: [SQLRecord], of scan: SQLScan, to take: SQLTopics.TakeDecoded
    ) async throws -> Bool {
        let framed = records.indices.compactMap { Self.frames(of: records[$0], at: $0, scan) }
        if framed.isEmpty { return try await take(records) }
        var (piece, bytes, rest) = ([SQLRecord](), 0, framed[...])
        for index in records.indices {
            var record = records[index]
            if rest.first?.index == index {
                let frames = rest.removeFirst()
                if !decodeIfKnown(&record, frames) { try await decode(&record, frames) }
                bytes += (record.value?.count ?? 0) + (record.decodedKey?.json.count ?? 0)
            }
            piece.append(record)
            guard bytes >= Self.pieceBytes else { continue }
            guard try await take(exchange(&piece, with: [])) else { return false }
            bytes = 0
        }
        return try await take(piece)
    }

    /// Returns false, and leaves the record alone, unless the decoders of its schemas are at hand.
    private func decodeIfKnown(_ record: inout SQLRecord, _ frames: Frames) -> Bool {
        if frames.members !== members {
            members = frames.members
            decoders = [:]
            valueCount = 0
        }
        let key = frames.key.flatMap { decoders[$0.identifier] }
        let value = frames.value.flatMap { decoders[$0.identifier] }
        guard frames.key == nil || key != nil, frames.value == nil || value != nil else {
            return false
        }
        if let key, let frame = frames.key { decodeKey(of: &record, frame, .found(key)) }
        if let value, let frame = frames.value { decodeValue(of: &record, frame, .found(value)) }
        return true
    }

    private nonisolated(nonsending) func decode(_ record: inout SQLRecord, _ frames: Frames)
        async throws
    {
        if let key = frames.key,
            keySchemas.contains(key.identifier) || unknownCount < Self.mostUnknownSchemas
        {
            decodeKey(of: &record, key, try await lookUp(key.identifier))
        }
        if let value = frames.value {
            decodeValue(of: &record, value, try await lookUp(value.identifier))
        }
    }

    private func decodeKey(of record: inout SQLRecord, _ frame: SchemaFrame, _ lookup: Lookup) {
        let isNew = keySchemas.insert(frame.identifier).inserted
        if case .decoded(let json, let isTyped) = decode(frame, lookup, isWhole: true) {
            record.decodedKey = (json, isTyped)
        } else if isNew {
            unknownCount += 1
            if unknownCount == Self.mostUnknownSchemas, hasRegistry {
                warn(
                    "keys seem to name \(unknownCount) unknown schemas, so those with further ones stay undecoded"
                )
            }
        }
    }

    private func decodeValue(of record: inout SQLRecord, _ frame: SchemaFrame, _ lookup: Lookup) {
        valueCount += 1
        let isWhole = members == nil || valueCount <= WantedMembers.sampledValues
        switch decode(frame, lookup, isWhole: isWhole) {
        case .decoded(let json, let isTyped): (record.value, record.isTyped) = (json, isTyped)
        // This is how Java writes a small BIGINT.
        case .failed where frame.identifier == .id(0) && record.value?.count == 8: break
        case .failed(let reason): record.problem = reason
        }
    }

    private func decode(_ frame: SchemaFrame, _ lookup: Lookup, isWhole: Bool) -> Outcome {
        switch lookup {
        case .failed(let reason): return .failed(reason)
        case .found(let decoder):
            do {
                let json = try isWhole ? decoder.whole(frame) : decoder.wantedPart(frame)
                return .decoded(json, isTyped: decoder.schema.type != .json)
            } catch {
                return .failed("it does not fit \(frame.identifier): \(error)")
            }
        }
    }

    private nonisolated(nonsending) func lookUp(_ identifier: SchemaIdentifier) async throws
        -> Lookup
    {
        if let known = decoders[identifier] { return .found(known) }
        switch try await find(identifier) {
        case .unknown(let reason): return .failed(reason)
        case .noRegistry(let advice):
            hasRegistry = false
            return .failed("it seems to have a schema; \(advice)")
        case .schema(let schema):
            if decoders.count == Self.mostDecoders { decoders = [:] }
            let decoder = QueryDecoder(schema) { [members] in members?.contains($0) ?? true }
            decoders[identifier] = decoder
            if case .id(let id) = identifier {
                if layouts.count == Self.mostDecoders { layouts = [:] }
                layouts[id] = layouts[id] ?? AvroLayout(schema)
            }
            return .found(decoder)
        }
    }
}
