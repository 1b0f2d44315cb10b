import ApusPrimitives
import Testing

@testable import ApusLogEngine

@Suite("The lines of a checkpoint") struct PartitionLinesTests {
    @Test("changing some gives the text that sorting and formatting all would")
    func changes() {
        let ids = ["a", "a-1", "a.b", "aa", "B"].flatMap { topic in
            [0, 2, 10, 100].map { TopicPartition(topic: topic, partition: PartitionIndex($0)) }
        }
        var (lines, offsets) = (PartitionLines(), [TopicPartition: Offset]())
        for step in 0..<200 {
            let changed = Set((0...step % 4).map { ids[(step * 7 + $0 * 11) % ids.count] })
            for id in changed { offsets[id] = step % 3 == 0 ? nil : Offset(Int64(step * step)) }
            lines.apply(changed.map { id in (id, offsets[id].map { "\($0)" }) })
            let sorted = offsets.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
            #expect(lines.encoded().text == OffsetCheckpoint.encode(sorted).text)
        }
    }
}
