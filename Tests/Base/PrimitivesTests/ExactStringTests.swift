import ApusPrimitives
import Testing

@Suite("Names are compared by their bytes")
struct ExactStringTests {
    private static let equivalent = [
        ("caf\u{E9}", "cafe\u{301}"), ("Kafka", "\u{212A}afka"),
        // The same length, short and long.
        ("q\u{307}\u{323}", "q\u{323}\u{307}"),
        (
            "a name that is on the heap q\u{307}\u{323}",
            "a name that is on the heap q\u{323}\u{307}"
        ),
    ]

    @Test("equivalent Unicode forms are different keys", arguments: equivalent)
    func keys(one: String, other: String) {
        #expect(one == other)
        #expect(one.exact != other.exact)
        #expect(one.exact == String(decoding: Array(one.utf8), as: UTF8.self).exact)
        #expect(one.exact.hashValue != other.exact.hashValue)
        var table: [ExactString: Int] = [:]
        table[one] = 1
        table[other, default: 1] += 1
        #expect(table.removeValue(forKey: one) == 1)
        #expect(table[one] == nil && table[other] == 2)
        #expect([one, other, one].exactSet.count == 2)
        #expect(![one].exactSet.contains(other) && ![one].contains(exactly: other))
        let partitions = [one, other].map { TopicPartition(topic: $0, partition: .init(0)) }
        #expect(Set(partitions).count == 2 && partitions.byTopic.count == 2)
    }

    @Test("names sort as their bytes do")
    func order() {
        let names = Self.equivalent.flatMap { [$0, $1] } + ["", "caf", "cafz", "a\0", "a"]
        let expected = names.map { Array($0.utf8) }.sorted { $0.lexicographicallyPrecedes($1) }
        #expect(names.sortedByBytes().map { Array($0.utf8) } == expected)
        #expect(names.exactSet.sortedTexts.map { Array($0.utf8) } == expected)
    }

    @Test("a prefix is a run of bytes")
    func prefix() {
        #expect("cafe\u{301}".exact.hasPrefix("cafe"))
        #expect(!"cafe\u{301}s".exact.hasPrefix("caf\u{E9}"))
    }
}
