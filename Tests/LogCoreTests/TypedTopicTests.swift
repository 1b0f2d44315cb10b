import ApusJSON
import LogCore
import Testing

@Suite("Typed records in a store")
struct TypedTopicTests {
    private struct Order: Codable, Equatable {
        var id: String
        var cents: Int
    }

    private let store: LogStore
    private let orders: TypedTopic<String, Order>

    init() throws {
        store = try .inMemory()
        orders = TypedTopic(try store.createTopic("orders"), key: .utf8, value: .json)
    }

    @Test("values are stored as the client's codecs write them, and are read back")
    func roundTrip() throws {
        let order = Order(id: "a/1", cents: 5)
        try orders.append(order, key: "k", headers: [LogHeader("h", "v")], timestamp: 7)
        try orders.topic.append([orders.record(Order(id: "b", cents: 6))])
        let records = try orders.topic.partition(0).read(from: .earliest)
        #expect(records[0].value == #"{"cents":5,"id":"a/1"}"# && records[1].key == nil)
        let first = orders.typed(records[0])
        #expect(try (first.key, first.value, first.timestamp) == ("k", order, 7))
        #expect(first.raw.header("h") == "v")
        #expect(try orders.newestValue(forKey: "k") == order)
        #expect(try orders.newestValue(forKey: "other") == nil)
        #expect(try RecordCodec<Int32>.integer.recordBytes(of: 258) == [0, 0, 1, 2])
    }

    @Test("the nil of an optional value deletes its key")
    func tombstone() throws {
        let table = try store.createTopic("table", settings: .compacted)
        let typed = TypedTopic<Int64, Order?>(table, key: .integer, value: .json)
        try typed.append(Order(id: "a", cents: 1), key: 1)
        try typed.append(nil, key: 1)
        #expect(try table.newestValue(forKey: [0, 0, 0, 0, 0, 0, 0, 1]) == nil)
        let records = try table.partition(0).read(from: .earliest).map(typed.typed)
        #expect(try records.map { try $0.value?.cents } == [1, nil])
    }

    @Test("a record that cannot be decoded is named, and the loop goes on")
    func undecodable() async throws {
        try await orders.append(Order(id: "a", cents: 1))
        try await orders.topic.append("{")
        try await orders.topic.append(nil)
        try await orders.append(Order(id: "b", cents: 2))
        var (ids, errors): ([String], [CodecError]) = ([], [])
        for try await record in orders.records() {
            do { ids.append(try record.value.id) } catch let error as CodecError {
                errors.append(error)
            }
        }
        #expect(ids == ["a", "b"] && errors.count == 2)
        #expect("\(errors[0])".hasPrefix("value at offset 1 of orders-0: cannot decode"))
        #expect(errors[0].cause is DecodingError)
    }

    @Test("a value that cannot be encoded appends nothing")
    func unencodable() throws {
        let numbers = TypedTopic(orders.topic, value: RecordCodec<Double>.json)
        #expect(throws: CodecError.self) { try numbers.append(.nan) }
        #expect(try orders.topic.partition(0).endOffset == 0)
    }

    @Test("typed streams move their cursors, alone and in transactions")
    func cursors() async throws {
        let text = RecordCodec<Int>(
            encode: { Array("\($0)".utf8) },
            decode: { try #require(Int(String(decoding: $0, as: UTF8.self))) })
        let totals = TypedTopic(try await store.createTopic("totals"), value: text)
        for cents in 1...3 { try await orders.append(Order(id: "a", cents: cents)) }
        let (adding, reading) = (try store.cursor(named: "add"), try store.cursor(named: "read"))
        let work = orders.records(adding)
        for try await record in work {
            try await store.transaction { transaction in
                try transaction.append(record.value.cents * 10, to: totals)
                try transaction.commit(work)
            }
        }
        #expect(try await adding.lag(in: orders.topic) == 0)
        let results = totals.follow(reading)
        var seen: [Int] = []
        for try await record in results.prefix(3) { seen.append(try record.value) }
        try await results.commit()
        #expect(seen == [10, 20, 30])
        #expect(try await reading.lag(in: totals.topic) == 0)
    }
}
