internal import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// One step of a search: one Fetch of one partition, and the records of it that match.
/// The page strings steps together, so a search that nobody waits for costs nothing more.
///
/// An empty fetch is the end only at the high watermark. Below it the records are on their way from the bucket or
/// the disk. If they do not arrive in time, the step ends where it began.
struct Scan: Sendable {
    static let matchLimit = 50
    /// No further batch is opened after so many bytes of records.
    static let stepBytes = 4 << 20
    /// A batch that expands to more is skipped.
    static let batchBytes = 32 << 20
    /// The headers of a record with more are neither searched nor shown.
    static let headerLimit = 1000
    /// No further match is added to an export's step after so many bytes of matches.
    static let exportBytes = 1 << 20
    /// A step ends when so many records wait to be decoded, which is what the gateway takes at once.
    static let decodeLimit = 1000
    /// The same in bytes. Their JSON is many times as long, and has to fit in one reply.
    static let decodeBytes = 128 << 10

    /// How long a step waits for records that are not at hand. It is less than a request to another broker may take.
    static let waitMilliseconds: Int32 = 5000

    /// Which matches a step returns.
    private enum Mode: String {
        /// The beginnings of the last `matchLimit`.
        case newest
        /// The beginnings of the first `matchLimit`.
        case oldest
        /// The first one, with its headers.
        case whole
        /// The first ones with their headers, up to `matchLimit` or `exportBytes`.
        case export
    }

    /// What became of a record's transaction, unless it has none or was committed.
    private enum Outcome: String {
        case aborted
        /// At or after the last stable offset, where a fetch does not tell.
        case pending
    }

    private struct Match {
        let record: Record
        let outcome: Outcome?
        /// How many headers the record has lost to `headerLimit`.
        let omittedHeaders: Int
        let size: Int
    }

    private struct Findings {
        var next: Offset
        var matches: ArraySlice<Match> = []
        var firstTime: Timestamp?
        var bytes = 0
        var matchedBytes = 0
        var skippedBatches = 0
        /// The step takes no more records, and `next` follows the last one.
        var isFull = false
        /// The records from the first one that has to be decoded. The filter has not seen them yet.
        var waiting: [(match: Match, framed: JSONValue)] = []
        var waitingBytes = 0
        /// Why a record that names a schema was searched as bytes.
        var undecoded: String?

        mutating func stop(after match: Match) {
            // This cannot overflow, because the offset is below the step's end.
            (next, isFull) = (Offset(match.record.offset.rawValue + 1), true)
        }
    }

    private let leader: BrokerID
    private let topic: String
    private let partition: Int32
    private let start: Offset
    private let end: Offset
    private let filter: RecordFilter
    private let mode: Mode
    private let registry: RegistryRelay?
    /// Whether the filter sees records as the gateway decodes them.
    private let decodes: Bool

    private var isWhole: Bool { mode == .whole || mode == .export }

    init(_ arguments: Arguments, registry: RegistryRelay?) throws {
        self.registry = registry
        leader = BrokerID(try arguments.number("leader") as Int32)
        topic = try arguments.topic()
        partition = try arguments.number("partition")
        start = Offset(try arguments.number("from") as Int64)
        end = Offset(try arguments.number("to") as Int64)
        filter = try arguments.filter()
        decodes = registry != nil && arguments["decoded"] == "true" && filter.readsContents
        let name = arguments["mode"] ?? (arguments["whole"] == nil ? "newest" : "whole")
        guard let mode = Mode(rawValue: name) else {
            throw HTTPRefusal(.badRequest, "The mode must be newest, oldest, whole or export.")
        }
        self.mode = mode
    }

    /// Only a `read_committed` fetch names aborted transactions, and it stops at the last stable
    /// offset. The first fetch does not wait, because it may be there. If it is empty, it shows which kind the
    /// second has to be.
    func run(_ call: ConsoleCall) {
        fetch(call, isCommitted: true, waits: false) { data, bytes in
            guard bytes.isEmpty, start < end, start.rawValue < data.highWatermark else {
                return try reply(to: call, data, bytes, isCommitted: true)
            }
            let isCommitted = start.rawValue < data.lastStableOffset
            fetch(call, isCommitted: isCommitted, waits: true) { data, bytes in
                try reply(to: call, data, bytes, isCommitted: isCommitted)
            }
        }
    }

    private func reply(
        to call: ConsoleCall, _ data: FetchResponse.PartitionData, _ bytes: Bytes, isCommitted: Bool
    ) throws {
        let aborted = AbortedTransactions(
            (data.abortedTransactions ?? []).map {
                (ProducerID($0.producerId), Offset($0.firstOffset))
            })
        var found = try search(bytes, aborted: isCommitted ? aborted : nil)
        if bytes.isEmpty, start.rawValue >= data.highWatermark { found.next = end }
        guard let registry, !found.waiting.isEmpty else {
            return call.reply(Reply(json: json(found)))
        }
        let request: JSONValue = ["records": .array(found.waiting.map(\.framed))]
        try registry.ask(.decode, request.bytes(), for: call) { [found] in
            call.reply(Reply(json: json(searchWaiting(in: found, decoded: $0))))
        }
    }

    /// If the gateway fails, the stored bytes are searched.
    private func searchWaiting(in given: Findings, decoded: Result<Bytes, HTTPRefusal>) -> Findings
    {
        var found = given
        var responses = (try? JSONValue(decoded.get()))?["records"]?.elements?[...] ?? []
        if case .failure(let refusal) = decoded {
            found.undecoded = refusal.sentence
        } else if responses.count != found.waiting.count {
            (responses, found.undecoded) = ([], "The schema registry's response cannot be read.")
        }
        found.isFull = false
        for (match, _) in given.waiting where !found.isFull {
            let shown = match.record.decoded(as: responses.popFirst(), failure: &found.undecoded)
            if filter.matches(shown) { add(match, to: &found) }
        }
        // A skipped batch comes last, so a later step reports it.
        if found.isFull { found.skippedBatches = 0 }
        return found
    }

    private func fetch(
        _ call: ConsoleCall, isCommitted: Bool, waits: Bool,
        then step: @escaping @Sendable (FetchResponse.PartitionData, Bytes) throws -> Void
    ) {
        var request = FetchRequest()
        request.isolationLevel = isCommitted ? 1 : 0
        if waits { (request.minBytes, request.maxWaitMs) = (1, Self.waitMilliseconds) }
        request.maxBytes = mode == .whole ? 1 : 1 << 20
        request.topics = [.init()]
        request.topics[0].topic = topic
        request.topics[0].partitions = [.init()]
        request.topics[0].partitions[0].partition = partition
        request.topics[0].partitions[0].fetchOffset = start.rawValue
        request.topics[0].partitions[0].partitionMaxBytes = request.maxBytes
        // From version 11 on a follower may respond, whose high watermark is not the end.
        call.ask(request, version: 10, of: leader) { response in
            try requireSuccess(response.errorCode)
            guard let data = response.responses.first?.partitions.first else {
                return try requireSuccess(nil)
            }
            try requireSuccess(data.errorCode)
            let bytes: Bytes = if case .bytes(let bytes) = data.records { bytes } else { .empty }
            try step(data, bytes)
        }
    }

    /// - Parameter aborted: nil for batches after the last stable offset.
    private func search(_ bytes: Bytes, aborted: AbortedTransactions?) throws -> Findings {
        var aborted = aborted
        var found = Findings(next: start)
        var batches = RecordBatches(bytes)
        while found.next < end, found.bytes < Self.stepBytes, !found.isFull,
            let batch = try batches.next()
        {
            if batch.header.baseOffset >= end {
                found.next = end
                break
            }
            found.next = max(found.next, batch.header.nextOffset)
            do {
                let isAdmitted = try aborted?.admits(batch)
                if batch.header.attributes.isControl { continue }
                var outcome: Outcome? = isAdmitted == false ? .aborted : nil
                if isAdmitted == nil, batch.header.attributes.isTransactional { outcome = .pending }
                try search(batch, outcome, into: &found)
            } catch let error as BatchError where error.isLibraryFailure {
                throw error
            } catch {
                // It may have been expanded up to the limit: that is enough for one step.
                found.skippedBatches += 1
                break
            }
        }
        return found
    }

    private func search(_ batch: RecordBatch, _ outcome: Outcome?, into found: inout Findings)
        throws
    {
        try batch.validate(from: .log)
        var records = try batch.records(decompressionLimit: Self.batchBytes)
        found.bytes += records.bytesLeft
        var bytesLeft = records.bytesLeft
        while !found.isFull, let place = try records.nextPlace(), place.offset < end {
            let size = bytesLeft - records.bytesLeft
            bytesLeft -= size
            if place.offset < start { continue }
            found.firstTime = found.firstTime ?? place.timestamp
            let omitted = place.headerCount > Self.headerLimit ? place.headerCount : 0
            let record = Record(
                offset: place.offset, timestamp: place.timestamp,
                key: records.bytes(at: place.key), value: records.bytes(at: place.value),
                headers: omitted > 0 ? [] : try records.headers(of: place))
            let match = Match(record: record, outcome: outcome, omittedHeaders: omitted, size: size)
            if decodes, holdForDecoding(match, in: &found) { continue }
            if filter.matches(record) { add(match, to: &found) }
        }
    }

    /// Returns false if the record can be searched at once.
    private func holdForDecoding(_ match: Match, in found: inout Findings) -> Bool {
        let framed = FramedRecord(match.record, topic: topic)
        if framed.isTooLong {
            found.undecoded = "A key or a value is over \(FramedRecord.partLimit >> 10) KiB."
        }
        if framed.json.isNull, found.waiting.isEmpty { return false }
        found.waiting.append((match, framed.json))
        found.waitingBytes += match.size
        if found.waiting.count == Self.decodeLimit || found.waitingBytes >= Self.decodeBytes {
            found.stop(after: match)
        }
        return true
    }

    private func add(_ match: Match, to found: inout Findings) {
        found.matches.append(match)
        found.matchedBytes += match.size
        if mode == .newest {
            if found.matches.count > Self.matchLimit { found.matches.removeFirst() }
        } else if mode == .whole || found.matches.count == Self.matchLimit
            || (mode == .export && found.matchedBytes >= Self.exportBytes)
        {
            found.stop(after: match)
        }
    }

    private func json(_ found: Findings) -> JSONValue {
        let messages = found.matches.map { json($0) }
        return [
            "next": .string("\(min(found.next, end))"), "bytes": .string("\(found.bytes)"),
            "firstTime": .string(found.firstTime?.description ?? ""),
            "skipped": .string("\(found.skippedBatches)"), "messages": .array(messages),
            "undecoded": .optional(found.undecoded),
        ]
    }

    private func json(_ match: Match) -> JSONValue {
        let (record, outcome) = (match.record, match.outcome)
        let limit = isWhole ? 1 << 20 : 300
        let headers = (isWhole ? record.headers : []).map {
            JSONValue.array([json($0.key, limit: 256), json($0.value, limit: 4096)])
        }
        let partLimit = isWhole ? FramedRecord.partLimit : 16 << 10
        let framed =
            registry == nil || mode == .export
            ? nil : FramedRecord(record, topic: topic, limit: partLimit)
        let plain = (framed?.plainParts ?? []).map(JSONValue.string)
        return [
            "offset": .string("\(record.offset)"), "time": .string("\(record.timestamp)"),
            "transaction": .optional(outcome?.rawValue), "key": json(record.key, limit: limit),
            "value": json(record.value, limit: limit), "headers": .array(headers),
            "omittedHeaders": .string("\(match.omittedHeaders)"),
            "framed": framed?.json ?? .null, "plain": .array(plain),
        ]
    }

    /// Contents travel as Base64, since they need not be text.
    private func json(_ field: Bytes?, limit: Int) -> JSONValue {
        guard let field else { return .null }
        let data = Base64.encode(field.slice(0..<min(field.count, limit)).array)
        return ["size": .string("\(field.count)"), "data": .string(data)]
    }
}
