internal import ApusConnections
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// One round of sending a group's dead letters again: appends their records to the partitions that they came from,
/// marked so that no other share group gets them.
///
/// It reads the letters of one request, and then takes them in order, one batch at a time, on background threads.
/// A letter without a copy takes its record from the log that it names. The round ends at the first error.
struct LetterResend: Sendable {
    typealias Done = @Sendable (ResendShareRecordsResponse) -> Void

    private struct Letter: Sendable {
        let offset: Offset
        let target: TopicPartition
        let targetOffset: Offset
        let topicID: String?
        /// nil until the record has been read, and if there is none.
        var record: Record?
        var codec: Compression
        var problem: String?
        /// It was refused in a batch with others.
        var goesAlone = false
    }

    private static let letterLimit = 1000
    private static let batchBytes = 256 << 10

    private let context: ShareContext
    private let group: String
    private let done: Done
    private var letters: ArraySlice<Letter> = []
    /// The offset after the last letter that was read.
    private var readEnd: Offset
    private var response = ResendShareRecordsResponse()

    /// From any thread. `done` is called once, on any thread.
    static func run(
        _ request: ResendShareRecordsRequest, from partition: Partition, _ context: ShareContext,
        _ done: @escaping Done
    ) {
        let round = Self(
            context: context, group: request.groupId, done: done,
            readEnd: Offset(request.firstOffset))
        round.inBackground { round in
            do throws(Refusal) { try round.readLetters(request, from: partition) } catch {
                return round.finish(error)
            }
            round.sendNext()
        }
    }

    private func inBackground(_ work: @escaping @Sendable (inout Self) -> Void) {
        let isAccepted = context.world.background.submit(to: .requests) {
            var round = self
            work(&round)
        }
        if !isAccepted { finish(Refusal(.requestTimedOut, "the broker is too busy")) }
    }

    /// After any progress the error is left to the next request, so that a client's retry repeats nothing.
    private func finish(_ error: Refusal?) {
        var response = response
        response.nextOffset = (letters.first?.offset ?? readEnd).rawValue
        if let error, response.count + response.skippedCount == 0 {
            (response.errorCode, response.errorMessage) = (error.code.rawValue, error.message)
        }
        done(response)
    }

    // MARK: Reading

    private mutating func readLetters(
        _ request: ResendShareRecordsRequest, from partition: Partition
    ) throws(Refusal) {
        let start = try partition.listOffset(at: -2, .uncommitted, in: .none, for: BrokerID.none)
        let first = max(readEnd, start?.offset ?? .zero)
        let (bytes, highWatermark) = try Self.read(partition, from: first, maxBytes: 1 << 20)
        let end = min(
            highWatermark.rawValue - 1, request.lastOffset < 0 ? .max : request.lastOffset)
        (readEnd, response.endOffset) = (first, end + 1)
        let targets = request.targets.exactSet
        var batches = RecordBatches(bytes)
        do throws(BatchError) {
            while readEnd.rawValue <= end, let batch = try batches.next() {
                for record in try records(of: batch) where record.offset >= first {
                    readEnd = record.offset
                    if readEnd.rawValue > end || letters.count == Self.letterLimit { return }
                    if var letter = letter(record, batch.header.compression) {
                        if !targets.contains(letter.target.topic.exact) {
                            letter.problem = "the group does not read its topic"
                        }
                        letters.append(letter)
                    }
                }
                readEnd = batch.header.lastOffset.advanced(by: 1)
            }
        } catch {
            throw Refusal(error)
        }
    }

    private func records(of batch: RecordBatch) throws(BatchError) -> [Record] {
        try batch.validate(from: .log)
        if batch.header.attributes.isControl { return [] }
        var cursor = try batch.records(
            decompressionLimit: context.view.now.settings.maxRequestBytes)
        return try cursor.rest()
    }

    /// nil for a record that is not a letter of the group.
    private func letter(_ record: Record, _ codec: Compression) -> Letter? {
        func header(_ name: String) -> String? {
            let key = Bytes(name)
            return record.headers.first { $0.key == key }?.value?.text
        }
        func field(_ name: String) -> String? { header(LetterHeaders.prefix + name) }
        guard field("group")?.exact == group.exact, let topic = field("topic"),
            let index = field("partition").flatMap({ Int32($0) }), index >= 0,
            let offset = field("offset").flatMap({ Int64($0) }), offset >= 0
        else { return nil }
        return Letter(
            offset: record.offset,
            target: TopicPartition(topic: topic, partition: PartitionIndex(index)),
            targetOffset: Offset(offset), topicID: header(LetterHeaders.topicID),
            record: record.key == nil && record.value == nil ? nil : record, codec: codec)
    }

    private static func read(_ partition: Partition, from offset: Offset, maxBytes: Int)
        throws(Refusal) -> (Bytes, highWatermark: Offset)
    {
        let read = try partition.read(
            from: offset, isolation: .uncommitted, maxBytes: maxBytes, minOneBatch: true)
        guard let region = read.slice.region else {
            if offset >= read.highWatermark { return (.empty, read.highWatermark) }
            throw Refusal(
                .leaderNotAvailable, "offset \(offset) of \(partition.id) is not here yet")
        }
        do throws(FileError) {
            let bytes = try region.file.read(count: region.count, at: region.position)
            return (bytes, read.highWatermark)
        } catch {
            throw Refusal(.kafkaStorageError, "\(error)")
        }
    }

    // MARK: Records of letters without a copy

    private func fetchRecord(of letter: Letter) {
        let (view, peers) = (context.view.now, context.deadLetters.peers)
        let arrived: @Sendable (Result<Bytes, Refusal>) -> Void = { result in
            inBackground { $0.take(result, for: letter) }
        }
        let (topic, index) = (letter.target.topic, letter.target.partition.rawValue)
        let leader = view.image.partition(letter.target)?.leader ?? .none
        if leader == view.settings.nodeID {
            return arrived(
                Result { () throws(Refusal) in
                    try Self.read(
                        view.partition(topic, index), from: letter.targetOffset, maxBytes: 1
                    ).0
                })
        }
        var request = FetchRequest()
        (request.maxBytes, request.minBytes, request.maxWaitMs) = (1, 1, 2000)
        request.topics = [
            .with { ($0.topic, $0.topicId) = (topic, view.image.topicIDs[topic] ?? .zero) }
        ]
        request.topics[0].partitions = [.with { $0.partition = index }]
        request.topics[0].partitions[0].fetchOffset = letter.targetOffset.rawValue
        request.topics[0].partitions[0].partitionMaxBytes = 1
        peers.loop.execute { [request] in
            guard let link = peers.link(toLeader: leader) else {
                return arrived(
                    .failure(Refusal(.leaderNotAvailable, "\(letter.target) has no leader")))
            }
            link.call(request, within: 10_000) { result in
                let part = (try? result.get())?.responses.first?.partitions.first
                let code = part.flatMap { ErrorCode(rawValue: $0.errorCode) } ?? .networkException
                if code == .noError, case .bytes(let bytes)? = part?.records {
                    return arrived(.success(bytes))
                }
                let reason = "broker \(leader) has not sent the record of \(letter.target): \(code)"
                arrived(.failure(Refusal(code == .noError ? .leaderNotAvailable : code, reason)))
            }
        }
    }

    /// Gives the records of one batch to all letters that need them.
    private mutating func take(_ result: Result<Bytes, Refusal>, for letter: Letter) {
        var found: [Offset: Record] = [:]
        var codec = Compression.none
        do throws(Refusal) {
            var batches = RecordBatches(try result.get())
            do throws(BatchError) {
                guard let batch = try batches.next() else {
                    return finish(
                        Refusal(.leaderNotAvailable, "\(letter.target) has sent no record"))
                }
                for record in try records(of: batch) { found[record.offset] = record }
                codec = batch.header.compression
            } catch {
                throw Refusal(error)
            }
        } catch {
            guard error.code == .offsetOutOfRange else { return finish(error) }
        }
        for index in letters.indices
        where letters[index].record == nil && letters[index].target == letter.target {
            letters[index].record = found[letters[index].targetOffset]
            letters[index].codec = codec
        }
        if letters.first?.record == nil {
            letters[letters.startIndex].problem = "it has no copy, and its record is deleted"
        }
        sendNext()
    }

    // MARK: Sending

    /// Why a letter can never be sent again; nil if it may be.
    private func problem(with letter: Letter) -> String? {
        if let problem = letter.problem { return problem }
        let view = context.view.now
        guard let topic = view.image.topic(named: letter.target.topic),
            topic[letter.target.partition] != nil
        else { return "its partition does not exist" }
        if let id = letter.topicID, id != "\(topic.id)" { return "its topic was created again" }
        return view.configuration(ofTopic: topic.name).compacts
            ? "its topic is compacted, so the record would replace newer values of its key" : nil
    }

    private mutating func sendNext() {
        while let letter = letters.first, let problem = problem(with: letter) {
            if response.skippedCount == 0 {
                response.skipReason = "the letter at offset \(letter.offset): \(problem)"
            }
            response.skippedCount += 1
            letters.removeFirst()
        }
        guard let first = letters.first else { return finish(nil) }
        if first.record == nil { return fetchRecord(of: first) }

        var builder = RecordBatchBuilder(compression: first.codec)
        let now = context.view.clocks.time(by: context.world.clock).stamp
        let address = Bytes(QueueHeaders.address(of: group, in: first.target.topic))
        var count = 0
        for letter in letters.prefix(first.goesAlone ? 1 : .max) {
            guard let record = letter.record, letter.target == first.target, letter.problem == nil,
                letter.topicID == first.topicID, count == 0 || builder.sizeInBytes < Self.batchBytes
            else { break }
            builder.append(
                timestamp: now, key: record.key, value: record.value,
                headers: record.headers.filter(LetterHeaders.isOfApplication)
                    + [RecordHeader(QueueHeaders.onlyFor, address)])
            count += 1
        }
        let batch: Bytes
        do throws(CompressionError) { batch = try builder.build() } catch {
            return finish(Refusal(BatchError.compression(error)))
        }
        context.deadLetters.produce(batch, to: first.target) { [round = self, count] refusal in
            round.inBackground { $0.didSend(count, refusal) }
        }
    }

    private mutating func didSend(_ count: Int, _ refusal: Refusal?) {
        switch refusal?.code {
        case nil:
            response.count += Int64(count)
            letters.removeFirst(count)
        case .messageTooLarge?, .recordListTooLarge?:
            for index in letters.indices.prefix(count) { letters[index].goesAlone = true }
            if count == 1 { letters[letters.startIndex].problem = "it is too large for its topic" }
        default: return finish(refusal)
        }
        sendNext()
    }
}
