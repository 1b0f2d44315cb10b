internal import ApusPrimitives

/// The text of a checkpoint that has one line for each partition, in ascending order. A line begins with its topic and its number.
///
/// Changing a few lines copies the others as they are. So one topic that comes or goes does not sort and format all others again.
struct PartitionLines: Sendable {
    private static let (newline, space) = (UInt8(ascii: "\n"), UInt8(ascii: " "))

    private var body = Bytes.empty
    private var count = 0

    /// The whole file.
    ///
    /// - Parameter others: further lines, which come first.
    func encoded(after others: [String] = []) -> Bytes {
        var writer = ByteWriter(capacity: body.count + 16)
        writer.write(raw: Bytes(CheckpointText.head(count: others.count + count)))
        for line in others { writer.write(raw: Bytes(line + "\n")) }
        writer.write(raw: body)
        return writer.finish()
    }

    /// - Parameter changes: each partition once, with what follows its number. nil removes its line.
    mutating func apply(_ changes: [(id: TopicPartition, rest: String?)]) {
        var writer = ByteWriter(capacity: body.count + 64 * changes.count)
        var copied = 0
        for (id, rest) in changes.sorted(by: { $0.id < $1.id }) {
            let old = line(of: id, from: copied)
            writer.write(raw: body.slice(copied..<old.lowerBound))
            if let rest { writer.write(raw: Bytes("\(id.topic) \(id.partition) \(rest)\n")) }
            count += (rest == nil ? 0 : 1) - (old.isEmpty ? 0 : 1)
            copied = old.upperBound
        }
        writer.write(raw: body.slice(copied..<body.count))
        body = writer.finish().detached
    }

    /// Where the partition's line is, or the empty range where it belongs.
    private func line(of id: TopicPartition, from start: Int) -> Range<Int> {
        var (low, high) = (start, body.count)
        while low < high {
            var first = (low + high) / 2
            while first > low, body[first - 1] != Self.newline { first -= 1 }
            let topicEnd = next(Self.space, from: first)
            let number = body.slice(topicEnd + 1..<next(Self.space, from: topicEnd + 1))
            let found = TopicPartition(
                topic: body.slice(first..<topicEnd).text ?? "",
                partition: PartitionIndex(number.text.flatMap { Int32($0) } ?? 0))
            let end = next(Self.newline, from: topicEnd) + 1
            if found == id { return first..<end }
            if found < id { low = end } else { high = first }
        }
        return low..<low
    }

    private func next(_ byte: UInt8, from start: Int) -> Int {
        var index = start
        while body[index] != byte { index += 1 }
        return index
    }
}
