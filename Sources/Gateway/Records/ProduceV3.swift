internal import ApusClient
internal import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSchemas

/// `POST /v3/clusters/C/topics/T/records`. The body is a run of records, and the response has an object for each,
/// in the same order. A record that fails does not stop those after it.
struct ProduceV3 {
    private typealias Answer = Result<JSONValue, RegistryError>

    /// A stream may be silent for so long.
    private static let silenceMilliseconds: Int64 = 600_000
    private static let lineEnd = Bytes("\r\n")

    var writer: TopicWriter
    let clusterID: String

    private var reader: JSONSequenceReader {
        JSONSequenceReader(limits: JSONLimits(bytes: writer.bodyLimit).withUniqueNames)
    }

    /// For a body of known length. Nothing is sent if it is not JSON.
    func respond(to body: Bytes) async throws -> HTTPResponse {
        var (reader, given) = (reader, [JSONValue]())
        reader.append(body)
        while let value = try reader.finish() {
            guard given.count < TopicWriter.recordLimit else { throw TopicWriter.tooManyRecords }
            given.append(value)
        }
        if given.isEmpty { throw RegistryError(422, "The body has no record.") }
        let answers = try await answers(to: given)
        let status = answers.totalFailure()?.httpStatus ?? .ok
        return HTTPResponse(status, contentType: HTTPResponse.plainJSON, body: Self.lines(answers))
    }

    /// For a body that may never end. The next piece is read when the answers to the last have left.
    ///
    /// - Parameters:
    ///   - bodies: pays for a record that has arrived in part.
    ///   - rights: throws if the caller's login no longer holds.
    func flow(
        _ open: OpenRequest, bodies: Allowance, parsing: ParsingMemory,
        rights: () async throws -> (any SubjectRights)?
    ) async throws {
        // A missing topic or right is still worth a status.
        _ = try await writer.partitionCount()
        var (this, reader) = (self, reader)
        let lastPiece = { (error: RegistryError) in Self.lines([.failure(error)]) }
        await open.flow(contentType: HTTPResponse.plainJSON, lastPiece: lastPiece) {
            var isAtEnd = false
            var (memory, held, cost) = (Allowance.Share(of: bodies), 0, 0)
            while !isAtEnd {
                let piece = try await open.read(withinMilliseconds: Self.silenceMilliseconds)
                if let piece { reader.append(piece) } else { isAtEnd = true }
                let added = piece.map(ParsingMemory.cost) ?? 0
                cost += added
                var failure: JSONError?
                var lines: Bytes?
                // The memory is given back before the write, which a slow peer holds up.
                do {
                    let parsed = try await parsing.reserve(cost)
                    defer { withExtendedLifetime(parsed) {} }
                    var given: [JSONValue] = []
                    do throws(JSONError) {
                        while let value = try isAtEnd ? reader.finish() : reader.next() {
                            given.append(value)
                        }
                    } catch {
                        failure = error
                    }
                    if !given.isEmpty {
                        this.writer.rights = try await rights()
                        lines = try await Self.lines(this.answers(to: given))
                    }
                }
                if let lines {
                    try await open.write(lines)
                    (memory, held, cost) = (Allowance.Share(of: bodies), 0, added)
                } else {
                    let more = min(piece?.count ?? 0, writer.bodyLimit - held)
                    held += more
                    try memory.grow(by: more)
                }
                if let failure { throw failure }
            }
        }
    }

    private static func lines(_ answers: [Answer]) -> Bytes {
        var json = JSONWriter()
        for answer in answers {
            switch answer {
            case .success(let value): json.write(value)
            case .failure(let error): json.write(error.json)
            }
            json.write(json: lineEnd)
        }
        return json.finish()
    }

    private func answers(to given: [JSONValue]) async throws -> [Answer] {
        var encoder = RecordEncoder(for: writer)
        var converted: [Result<RecordV3, RegistryError>] = []
        for value in given {
            do {
                converted.append(.success(try await RecordV3(value, topic: writer.topic, &encoder)))
            } catch {
                converted.append(.failure(RegistryError(answering: error)))
            }
        }
        let sound = converted.compactMap { try? $0.get().record }
        if !sound.isEmpty {
            let count = try await writer.partitionCount(
                needing: sound.compactMap(\.partition).max())
            for (place, result) in converted.enumerated() {
                guard let number = try? result.get().record.partition, number >= count else {
                    continue
                }
                converted[place] = .failure(.noPartition(number))
            }
        }
        var outcomes = await writer.write(converted.compactMap { try? $0.get().record })[...]
        return converted.map { result in
            result.flatMap { record in outcomes.removeFirst().map { json($0, of: record) } }
        }
    }

    private func json(_ receipt: RecordReceipt, of record: RecordV3) -> JSONValue {
        var members: JSONMembers = [
            "error_code": 200, "cluster_id": .string(clusterID),
            "topic_name": .string(writer.topic),
            "partition_id": .integer(receipt.partition),
        ]
        members["offset"] = receipt.offset.map { .integer($0) } ?? .null
        members["timestamp"] = .string(UTCTime.text(Timestamp(receipt.timestamp)))
        members["key"] = record.key
        members["value"] = record.value
        return .object(members)
    }
}
