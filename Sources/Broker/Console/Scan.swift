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
    }

    private struct Findings {
        var next: Offset
        var matches: ArraySlice<Match> = []
        var firstTime: Timestamp?
        var bytes = 0
        var matchedBytes = 0
        var skippedBatches = 0
        /// The step has all the matches that it returns, and `next` follows the last one.
        var isFull = false
    }

    private let leader: BrokerID
    private let topic: String
    private let partition: Int32
    private let start: Offset
    private let end: Offset
    private let filter: RecordFilter
    private let mode: Mode
    private let findsSchemas: Bool

    private var isWhole: Bool { mode == .whole || mode == .export }

    /// - Parameter findsSchemas: whether the page can have records decoded.
    init(_ arguments: Arguments, findsSchemas: Bool) throws {
        self.findsSchemas = findsSchemas
        leader = BrokerID(try arguments.number("leader") as Int32)
        topic = try arguments.topic()
        partition = try arguments.number("partition")
        start = Offset(try arguments.number("from") as Int64)
        end = Offset(try arguments.number("to") as Int64)
        filter = try arguments.filter()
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
        call.reply(Reply(json: json(found)))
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
        call.ask(request, version: 12, of: leader) { response in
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
        while let place = try records.nextPlace(), place.offset < end {
            let size = bytesLeft - records.bytesLeft
            bytesLeft -= size
            if place.offset < start { continue }
            found.firstTime = found.firstTime ?? place.timestamp
            let omitted = place.headerCount > Self.headerLimit ? place.headerCount : 0
            let record = Record(
                offset: place.offset, timestamp: place.timestamp,
                key: records.bytes(at: place.key), value: records.bytes(at: place.value),
                headers: omitted > 0 ? [] : try records.headers(of: place))
            guard filter.matches(record) else { continue }
            found.matches.append(Match(record: record, outcome: outcome, omittedHeaders: omitted))
            found.matchedBytes += size
            if mode == .newest {
                if found.matches.count > Self.matchLimit { found.matches.removeFirst() }
            } else if mode == .whole || found.matches.count == Self.matchLimit
                || (mode == .export && found.matchedBytes >= Self.exportBytes)
            {
                // This cannot overflow, because the offset is below `end`.
                (found.next, found.isFull) = (Offset(place.offset.rawValue + 1), true)
                return
            }
        }
    }

    private func json(_ found: Findings) -> JSONValue {
        let messages = found.matches.map { json($0) }
        return [
            "next": .string("\(min(found.next, end))"), "bytes": .string("\(found.bytes)"),
            "firstTime": .string(found.firstTime?.description ?? ""),
            "skipped": .string("\(found.skippedBatches)"), "messages": .array(messages),
        ]
    }

    private func json(_ match: Match) -> JSONValue {
        let (record, outcome) = (match.record, match.outcome)
        let limit = isWhole ? 1 << 20 : 300
        let headers = (isWhole ? record.headers : []).map {
            JSONValue.array([json($0.key, limit: 256), json($0.value, limit: 4096)])
        }
        return [
            "offset": .string("\(record.offset)"), "time": .string("\(record.timestamp)"),
            "transaction": .optional(outcome?.rawValue), "key": json(record.key, limit: limit),
            "value": json(record.value, limit: limit), "headers": .array(headers),
            "omittedHeaders": .string("\(match.omittedHeaders)"),
            "framed": findsSchemas && mode != .export ? framed(record) : .null,
        ]
    }

    /// The record as the gateway decodes it: with only the parts that may name a schema, and those in
    /// full. Null if there are none.
    private func framed(_ record: Record) -> JSONValue {
        // Two parts in Base64 must fit in one request of the page.
        let limit = isWhole ? 350 << 10 : 16 << 10
        func base64(_ bytes: Bytes) -> JSONValue { .string(Base64.encode(bytes.array)) }
        var found: JSONMembers = [:]
        var headers: [JSONValue] = []
        for (name, data) in [("key", record.key), ("value", record.value)] {
            guard let data, data.count <= limit else { continue }
            let headerName = Bytes("__\(name)_schema_id")
            if let id = record.headers.last(where: { $0.key == headerName })?.value,
                id.count <= 1024
            {
                headers.append([base64(headerName), base64(id)])
            } else if data.count < 5 || data[0] > 1 {
                continue
            }
            found[name] = base64(data)
        }
        if found.isEmpty { return .null }
        found["topic"] = .string(topic)
        found["headers"] = .array(headers)
        return .object(found)
    }

    /// Contents travel as Base64, since they need not be text.
    private func json(_ field: Bytes?, limit: Int) -> JSONValue {
        guard let field else { return .null }
        let data = Base64.encode(field.slice(0..<min(field.count, limit)).array)
        return ["size": .string("\(field.count)"), "data": .string(data)]
    }
}
