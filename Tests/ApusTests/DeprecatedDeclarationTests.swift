internal import LogCore
internal import Testing

@Suite("LogCore's deprecated declarations") struct DeprecatedDeclarationTests {
    private let place: Place

    init() throws { place = try Place() }

    @Test("a cursor's RecordStream resumes after the record that was committed")
    @available(*, deprecated)
    func cursor() async throws {
        let store = try await LogStore.open(place.path + "/store")
        let topic = try await store.createTopic("orders")
        try await topic.append([NewRecord("a"), NewRecord("b"), NewRecord("c")])
        let cursor = try store.cursor(named: "billing")
        let streams: [RecordStream] = [
            topic.records(cursor), topic.follow(cursor), try topic.partition(0).follow(cursor),
        ]
        var offsets: [Int64] = []
        for stream in streams {
            for try await record in stream {
                offsets.append(record.offset)
                try await cursor.commit(after: record, in: topic)
                break
            }
        }
        #expect(offsets == [0, 1, 2])
        try await store.close()
    }

    @Test("maximumRecordBytes limits a record, and the segment limits an append")
    @available(*, deprecated)
    func limits() throws {
        var settings = TopicSettings()
        settings.maximumRecordBytes = 2000
        settings.batchBytes = 1024
        settings.segmentBytes = 8192
        let store = try LogStore.open(place.path + "/store")
        let topic = try store.createTopic("orders", settings: settings)
        func append(_ sizes: [Int]) throws -> String {
            do {
                try topic.append(sizes.map { NewRecord(RecordBytes(repeatElement(7, count: $0))) })
                return "appended"
            } catch LogStoreError.recordTooLarge(_, let limit) {
                return "record over \(limit)"
            } catch LogStoreError.appendTooLarge(_, let limit) {
                return "append over \(limit)"
            }
        }
        let sizes = [1500, 100, 200, 1800, 300, 900, 10]
        #expect(try append(sizes) == "appended")
        #expect(try append([100, 2500, 100]) == "record over 2000")
        #expect(try append(sizes + sizes) == "append over 8192")
        var reader = topic.reader()
        for size in sizes { #expect(try reader.next()?.value?.count == size) }
        #expect(try reader.next() == nil)
        try store.close()
    }
}
