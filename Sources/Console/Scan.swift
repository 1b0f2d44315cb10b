internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSecurity
internal import ApusWireProtocol

/// One step of a search: one Fetch of one partition, and the last records of it that match.
/// The page strings steps together, so a search that nobody waits for costs nothing more.
struct Scan: Sendable {
    static let matchLimit = 50
    /// No further batch is opened after so many bytes of records.
    static let stepBytes = 4 << 20
    /// A batch that expands to more is skipped.
    static let batchBytes = 32 << 20
    /// The headers of a record with more are neither searched nor shown.
    static let headerLimit = 1000

    private struct Findings {
        var next: Offset
        var matches: ArraySlice<Record> = []
        var firstTime: Timestamp?
        var bytes = 0
        var skippedBatches = 0
    }

    private let leader: BrokerID
    private let topic: String
    private let partition: Int32
    private let start: Offset
    private let end: Offset
    private let filter: RecordFilter
    /// The first match with its headers, instead of the beginnings of many.
    private let isWhole: Bool

    init(_ arguments: Arguments) throws {
        leader = BrokerID(try arguments.number("leader") as Int32)
        topic = try arguments.topic()
        partition = try arguments.number("partition")
        start = Offset(try arguments.number("from") as Int64)
        end = Offset(try arguments.number("to") as Int64)
        filter = try RecordFilter(arguments.text("search", limit: 1024))
        isWhole = arguments["whole"] != nil
    }

    func run(_ call: ConsoleCall) {
        var request = FetchRequest()
        request.maxBytes = isWhole ? 1 : 1 << 20
        request.topics = [.init()]
        request.topics[0].topic = topic
        request.topics[0].partitions = [.init()]
        request.topics[0].partitions[0].partition = partition
        request.topics[0].partitions[0].fetchOffset = start.rawValue
        request.topics[0].partitions[0].partitionMaxBytes = request.maxBytes
        call.ask(request, version: 12, of: leader) { response in
            let data = response.responses.first?.partitions.first
            try requireSuccess(response.errorCode)
            try requireSuccess(data?.errorCode)
            let bytes: Bytes = if case .bytes(let bytes) = data?.records { bytes } else { .empty }
            call.reply(Reply(json: json(try search(bytes))))
        }
    }

    private func search(_ bytes: Bytes) throws -> Findings {
        var found = Findings(next: start)
        var batches = RecordBatches(bytes)
        while found.next < end, found.bytes < Self.stepBytes, let batch = try batches.next() {
            if batch.header.baseOffset >= end || isWhole && !found.matches.isEmpty { break }
            found.next = max(found.next, batch.header.nextOffset)
            if batch.header.attributes.isControl { continue }
            do {
                try search(batch, into: &found)
            } catch {
                // It may have been expanded up to the limit: that is enough for one step.
                found.skippedBatches += 1
                break
            }
        }
        // No batch came, so the range holds no records.
        if found.next == start { found.next = end }
        return found
    }

    private func search(_ batch: RecordBatch, into found: inout Findings) throws {
        try batch.validate(from: .log)
        var records = try batch.records(decompressionLimit: Self.batchBytes)
        found.bytes += records.bytesLeft
        while let place = try records.nextPlace(), place.offset < end {
            if place.offset < start { continue }
            found.firstTime = found.firstTime ?? place.timestamp
            let record = Record(
                offset: place.offset, timestamp: place.timestamp,
                key: records.bytes(at: place.key), value: records.bytes(at: place.value),
                headers: place.headerCount > Self.headerLimit ? [] : try records.headers(of: place))
            guard filter.matches(record) else { continue }
            found.matches.append(record)
            if isWhole { return }
            if found.matches.count > Self.matchLimit { found.matches.removeFirst() }
        }
    }

    private func json(_ found: Findings) -> String {
        """
        {"next":"\(min(found.next, end))","bytes":"\(found.bytes)",\
        "firstTime":"\(found.firstTime?.description ?? "")","skipped":"\(found.skippedBatches)",\
        "messages":[\(found.matches.map(json).joined(separator: ","))]}
        """
    }

    private func json(_ record: Record) -> String {
        let limit = isWhole ? 1 << 20 : 300
        let headers = (isWhole ? record.headers : []).map {
            "[\(json($0.key, limit: 256)),\(json($0.value, limit: 4096))]"
        }
        return """
            {"offset":"\(record.offset)","time":"\(record.timestamp)",\
            "key":\(json(record.key, limit: limit)),"value":\(json(record.value, limit: limit)),\
            "headers":[\(headers.joined(separator: ","))]}
            """
    }

    /// Contents travel as Base64, so nothing in them needs escaping.
    private func json(_ field: Bytes?, limit: Int) -> String {
        guard let field else { return "null" }
        let data = Base64.encode(field.slice(0..<min(field.count, limit)).array)
        return #"{"size":"\#(field.count)","data":"\#(data)"}"#
    }
}
