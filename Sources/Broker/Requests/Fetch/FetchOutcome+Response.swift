internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// The response to a fetch, once `noteSent` has chosen its partitions.
///
/// The usual one is written straight into its frame. That repeats the layout of `01_Fetch.wire`, and
/// `FlatFetchTests` holds it against the generated code, in every version.
///
/// `streamRequests` is nil unless the response belongs to a `FollowerStream`.
extension FetchOutcome {
    /// Of `streamRequests` and of `streamOffset`.
    private static let streamTag: UInt32 = 10000

    func response(session: Int32, streamRequests: Int64? = nil) -> FetchResponse {
        var response = FetchResponse()
        (response.sessionId, response.streamRequests) = (session, streamRequests ?? -1)
        var first = next(from: 0)
        while first < data.count {
            let end = topic(from: first).end
            var topic = FetchResponse.FetchableTopicResponse()
            (topic.topic, topic.topicId) = (targets[first].topic, targets[first].topicID)
            topic.partitions = (first..<end).filter { data[$0].isInResponse }.map {
                message(at: $0, isStreamed: streamRequests != nil)
            }
            response.responses.append(topic)
            first = end
        }
        return response
    }

    private func message(at index: Int, isStreamed: Bool) -> FetchResponse.PartitionData {
        var message = data[index].message(partition: targets[index].partition)
        if isStreamed { message.streamOffset = targets[index].fetchOffset.rawValue }
        return message
    }

    /// Whether the response has no error, no divergence and no times of arrival, so that `write` can write it.
    var isFlat: Bool {
        !hasAnyError && !hasArrivals && !(isCutShort && data.contains { $0.diverging != nil })
    }

    /// Writes the response with its header. Returns how many error codes it has, which all say that there is none.
    ///
    /// - Precondition: `isFlat`.
    func write(
        to writer: inout ByteWriter, correlationID: Int32, session: Int32, version: Int16,
        streamRequests: Int64? = nil
    ) -> Int {
        let compact = version >= 12
        let start = next(from: 0)
        var (first, topicCount, codes) = (start, 0, version >= 7 ? 1 : 0)
        while first < data.count { (first, topicCount) = (topic(from: first).end, topicCount + 1) }
        Self.writeHead(to: &writer, correlationID, session: session, topics: topicCount, version)
        first = start
        while first < data.count {
            let (count, end) = topic(from: first)
            Self.writeTopic(
                to: &writer, targets[first].topic, targets[first].topicID, partitions: count,
                version)
            for index in first..<end where data[index].isInResponse {
                data[index].write(
                    to: &writer, partition: targets[index].partition, version: version)
                let offset = streamRequests == nil ? nil : targets[index].fetchOffset.rawValue
                if compact { Self.writeTags(stream: offset, to: &writer) }
            }
            if compact { writer.write(0 as UInt8) }
            (first, codes) = (end, codes + count)
        }
        if compact { Self.writeTags(stream: streamRequests, to: &writer) }
        return codes
    }

    private static func writeTags(stream value: Int64?, to writer: inout ByteWriter) {
        guard let value else { return writer.write(0 as UInt8) }
        writer.write(1 as UInt8)
        writer.writeUnsignedVarint(streamTag)
        writer.write(UInt8(MemoryLayout<Int64>.size))
        writer.write(value)
    }

    /// All that comes before the first topic.
    static func writeHead(
        to writer: inout ByteWriter, _ correlationID: Int32, session: Int32, topics: Int,
        _ version: Int16
    ) {
        writer.write(correlationID)
        if version >= 12 { writer.write(0 as UInt8) }
        // No throttling.
        writer.write(0 as Int32)
        if version >= 7 {
            writer.write(ErrorCode.noError.rawValue)
            writer.write(session)
        }
        writer.write(elementCount: topics, compact: version >= 12)
    }

    /// All that comes before a topic's first partition.
    @inline(__always) static func writeTopic(
        to writer: inout ByteWriter, _ name: String, _ id: TopicID, partitions: Int,
        _ version: Int16
    ) {
        if version >= 13 {
            writer.write(id)
        } else {
            writer.write(string: name, compact: version >= 12)
        }
        writer.write(elementCount: partitions, compact: version >= 12)
    }

    /// The first partition of the response from `index` on; `data.count` if there is none.
    private func next(from index: Int) -> Int {
        var index = index
        while index < data.count, !data[index].isInResponse { index += 1 }
        return index
    }

    /// How many partitions of one topic follow each other in the response, and where the next topic begins.
    private func topic(from first: Int) -> (count: Int, end: Int) {
        var (count, end) = (1, next(from: first + 1))
        while end < data.count, targets[end].topicID == targets[first].topicID,
            targets[end].topic.exact == targets[first].topic.exact
        {
            (count, end) = (count + 1, next(from: end + 1))
        }
        return (count, end)
    }
}

extension FetchOutcome.PartitionData {
    func message(partition: Int32) -> FetchResponse.PartitionData {
        var message = FetchResponse.PartitionData()
        message.partitionIndex = partition
        message.errorCode = errorCode
        message.highWatermark = highWatermark.rawValue
        message.lastStableOffset = lastStableOffset.rawValue
        message.logStartOffset = logStartOffset.rawValue
        message.abortedTransactions = aborted?.messages {
            ($0.producerId, $0.firstOffset) = ($1.producerID.rawValue, $1.firstOffset.rawValue)
        }
        message.preferredReadReplica = preferredReadReplica.rawValue
        message.records = records ?? .bytes(.empty)
        message.arrivalTime = arrival.rawValue
        if let end = diverging {
            message.divergingEpoch.epoch = end.epoch.rawValue
            message.divergingEpoch.endOffset = end.endOffset.rawValue
        }
        return message
    }

    /// Without its tagged fields, and without an error.
    @inline(__always) func write(to writer: inout ByteWriter, partition: Int32, version: Int16) {
        let compact = version >= 12
        writer.write(partition)
        writer.write(ErrorCode.noError.rawValue)
        writer.write(highWatermark.rawValue)
        writer.write(lastStableOffset.rawValue)
        if version >= 5 { writer.write(logStartOffset.rawValue) }
        writer.write(elementCount: aborted?.count, compact: compact)
        if let aborted {
            for transaction in aborted {
                writer.write(transaction.producerID.rawValue)
                writer.write(transaction.firstOffset.rawValue)
                if compact { writer.write(0 as UInt8) }
            }
        }
        if version >= 11 { writer.write(preferredReadReplica.rawValue) }
        writer.write(elementCount: byteCount, compact: compact)
        if let records { writer.insert(records) }
    }
}

/// A response that no longer needs its `FetchOutcome`.
enum FetchAnswer {
    /// With the number of its error codes.
    case frame(Bytes, codes: Int)
    case pieces([Payload], codes: Int)
    case message(FetchResponse)

    func errors(version: Int16) -> AnswerErrors {
        switch self {
        case .frame(_, let codes), .pieces(_, let codes): AnswerErrors(successes: UInt64(codes))
        case .message(let response): AnswerErrors(response, version: version)
        }
    }
}

extension Call<FetchResponse> {
    /// Makes the response, which `answer` must send on the same thread.
    func prepare(_ outcome: FetchOutcome, session: Int32, streamRequests: Int64? = nil)
        -> FetchAnswer
    {
        prepare(isFlat: outcome.isFlat, capacity: 512) {
            outcome.write(
                to: &$0, correlationID: head.correlationID, session: session, version: version,
                streamRequests: streamRequests)
        } message: {
            outcome.response(session: session, streamRequests: streamRequests)
        }
    }

    /// - Parameter write: writes a flat response after its length, and returns the number of its error codes.
    @inline(__always) func prepare(
        isFlat: Bool, capacity: Int, write: (inout ByteWriter) -> Int, message: () -> FetchResponse
    ) -> FetchAnswer {
        if isFlat, completion == nil, usage == nil, connection.loop.isCurrent {
            var writer = ByteWriter(
                capacity: capacity, limit: rules.maximumBytes, memoryLimit: rules.maximumMemory)
            writer.write(0 as Int32)
            let codes = write(&writer)
            if !writer.isOverfull, let length = Int32(exactly: writer.totalCount - 4) {
                writer.patch(length, at: 0)
                if writer.count == writer.totalCount {
                    return .frame(writer.finish(), codes: codes)
                }
                return .pieces(writer.finishPayloads(), codes: codes)
            }
        }
        return .message(message())
    }

    /// Sends a response of the stream that this request belongs to. On the connection's loop.
    func push(_ prepared: FetchAnswer) {
        switch prepared {
        case .frame(let frame, _):
            count(ClientCounts(bytesOut: Int64(frame.count)))
            connection.send([.bytes(frame)])
        case .pieces(let pieces, _):
            countResponse(pieces, nil)
            connection.send(pieces)
        case .message(let response):
            guard let pieces = frame(response) else {
                return close("a response of its stream is longer than \(rules.longest) bytes")
            }
            countResponse(pieces, nil)
            connection.send(pieces)
        }
        meter?.meters.add(prepared.errors(version: version), of: .fetch)
    }

    func answer(_ prepared: FetchAnswer, knowing view: CurrentView) {
        switch prepared {
        case .frame(let frame, let codes):
            count(ClientCounts(bytesOut: Int64(frame.count)))
            connection.complete(slot, withFrame: frame)
            meter?.answered(.fetch, AnswerErrors(successes: UInt64(codes)))
        case .pieces(let pieces, let codes):
            countResponse(pieces, nil)
            connection.complete(slot, with: pieces)
            meter?.answered(.fetch, AnswerErrors(successes: UInt64(codes)))
        case .message(let response): answer(response, knowing: view)
        }
    }
}
