internal import ApusClient
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSQL

/// Fetched record batches, for a query. It copies only the records that the query asks for one by one.
struct FetchedBlock: SQLRecordBlock {
    private static let schemaHeaders = SQLRecord.schemaHeaders.map { Array($0.utf8) }

    /// They keep the memory that the places refer to.
    private var contents: [Bytes] = []
    private var places: [SQLRecordPlace] = []
    /// At the indexes of `places`, the encoded headers that the query may need. It is empty if no record has any.
    private var headers: [SQLRecordPlace.Part?] = []

    /// - Parameters:
    ///   - batch: from a consumer with `takesWholeBatches`. Its records are checked here.
    ///   - stops: the first offsets that are not wanted. A record batch may reach beyond them.
    init(
        _ batch: ConsumerBatch<KafkaBytes?, KafkaBytes?>, before stops: [KafkaPartition: Int64]?,
        isDeclared: Bool
    ) throws {
        let runs = batch.wholeRuns
        // Compaction leaves offsets without records, and a record has at least seven bytes.
        var places: [SQLRecordPlace] = []
        places.reserveCapacity(
            runs.reduce(0) { $0 + min($1.offsets.count, $1.batch.content.count / 7) })
        var headers: [(index: Int, encoded: SQLRecordPlace.Part)] = []
        for (partition, records, offsets) in runs {
            contents.append(records.content)
            let end = stops?[partition] ?? .max
            let number = Int(partition.partition)
            do {
                try records.lend(from: offsets.lowerBound) {
                    offset, timestamp, key, value, encoded in
                    guard offset < end else { return }
                    let namesSchema = !encoded.isEmpty && Self.namesSchema(encoded)
                    if namesSchema || isDeclared && !encoded.isEmpty {
                        headers.append((places.count, Self.part(encoded)))
                    }
                    places.append(
                        SQLRecordPlace(
                            partition: number, offset: offset, timestamp: timestamp,
                            key: Self.part(key), value: Self.part(value), needsDecoding: namesSchema
                        ))
                }
            } catch {
                throw ClientError.invalid(
                    "a record batch of partition \(partition) cannot be read: \(error)")
            }
        }
        self.places = places
        if headers.isEmpty { return }
        self.headers = Array(repeating: nil, count: places.count)
        for (index, encoded) in headers { self.headers[index] = encoded }
    }

    @inline(__always) private static func part(_ span: RawSpan?) -> SQLRecordPlace.Part {
        guard let span else { return unsafe SQLRecordPlace.Part(nil) }
        // The span lies in one of `contents`, whose memory never moves.
        return unsafe span.withUnsafeBytes { unsafe SQLRecordPlace.Part($0) }
    }

    private static func namesSchema(_ encoded: RawSpan) -> Bool {
        var position = 0
        while let range = ApusRecordFormat.RecordPlace.header(in: encoded, at: &position)?.name
            .range
        {
            // The name is only read, within the closure.
            let isSchema = unsafe encoded.extracting(range).withUnsafeBytes { name in
                schemaHeaders.contains { unsafe $0.count == name.count && $0.elementsEqual(name) }
            }
            if isSchema { return true }
        }
        return false
    }

    var count: Int { places.count }
    var byteCount: Int { contents.reduce(0) { $0 + $1.count } }

    func locate(_ range: Range<Int>, into places: inout [SQLRecordPlace]) {
        places += self.places[range]
    }

    func record(at index: Int) -> SQLRecord {
        // `contents` keeps the memory until this function returns.
        defer { withExtendedLifetime(contents) {} }
        let place = places[index]
        var record = SQLRecord(
            partition: Int(place.partition), offset: place.offset, timestamp: place.timestamp,
            key: unsafe place.key.memory.map(Bytes.init(copying:)),
            value: unsafe place.value.memory.map(Bytes.init(copying:)))
        guard !headers.isEmpty, let memory = unsafe headers[index]?.memory else { return record }
        let encoded = unsafe Bytes(copying: memory)
        var position = 0
        while let (name, value) = ApusRecordFormat.RecordPlace.header(
            in: unsafe memory.bytes, at: &position)
        {
            record.headers.append(
                (encoded.slice(name.range ?? 0..<0).text ?? "", value.range.map(encoded.slice)))
        }
        return record
    }
}
