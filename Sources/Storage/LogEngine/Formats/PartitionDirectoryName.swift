package import ApusPrimitives

/// The name of a directory inside a log directory.
package enum PartitionDirectoryName: Equatable {
    case live(TopicPartition)
    /// A deleted log or an unfinished copy. Its files are removed later.
    case deleted
    /// Kafka's `-stray` directories, and anything else that must be left alone.
    case other

    package static let metadataTopic = "__cluster_metadata"

    package init(_ name: String) {
        if Self.has(name, ending: "-delete") || Self.has(name, ending: "-future") {
            self = .deleted
            return
        }
        guard let dash = name.lastIndex(of: "-") else {
            self = .other
            return
        }
        let topic = name[..<dash]
        let digits = name[name.index(after: dash)...]
        // A partition's number has no leading zero.
        guard Self.isTopicName(topic), digits == "0" || !digits.hasPrefix("0"),
            digits.utf8.allSatisfy({ $0 >= 0x30 && $0 <= 0x39 }), let partition = Int32(digits)
        else {
            self = .other
            return
        }
        self = .live(TopicPartition(topic: String(topic), partition: .init(partition)))
    }

    /// Whether Apus or Kafka has set this directory aside.
    package static func isStray(_ name: String) -> Bool { has(name, ending: "-stray") }

    /// Exactly `….<32 hexadecimal digits><ending>`. The match is strict, because a user's directory may have
    /// the same ending.
    private static func has(_ name: String, ending: String) -> Bool {
        guard name.hasSuffix(ending) else { return false }
        let stem = name.utf8.dropLast(ending.utf8.count)
        let digits = stem.suffix(32)
        return stem.count > 33 && stem.dropLast(32).last == UInt8(ascii: ".")
            && digits.allSatisfy { ($0 >= 0x30 && $0 <= 0x39) || ($0 >= 0x61 && $0 <= 0x66) }
    }

    /// Kafka's rule: 1 to 249 of `a-z A-Z 0-9 . _ -`, and neither `.` nor `..`.
    package static func isTopicName(_ name: some StringProtocol) -> Bool {
        let letters = name.utf8
        guard letters.count >= 1, letters.count <= 249, name != ".", name != ".." else {
            return false
        }
        return letters.allSatisfy { letter in
            switch letter {
            case 0x61...0x7a, 0x41...0x5a, 0x30...0x39, 0x2d, 0x2e, 0x5f: true
            default: false
            }
        }
    }

    /// Where a deleted log waits for its removal.
    package static func deletedName(of partition: TopicPartition, unique: UUID128) -> String {
        name(of: partition, unique, ending: "-delete")
    }

    /// Where a log from another log directory is copied to.
    static func copyName(of partition: TopicPartition, unique: UUID128) -> String {
        name(of: partition, unique, ending: "-future")
    }

    static func isCopyName(_ name: String, of partition: TopicPartition) -> Bool {
        let unique = 32 + "-future".utf8.count
        return has(name, ending: "-future")
            && name.dropLast(unique) == copyName(of: partition, unique: .zero).dropLast(unique)
    }

    /// Where a log without a topic is kept. It parses as `other`.
    static func strayName(of partition: TopicPartition, unique: UUID128) -> String {
        name(of: partition, unique, ending: "-stray")
    }

    /// `<topic>-<partition>.<32 hexadecimal digits><ending>`. The topic is shortened so that the name
    /// has at most 255 bytes.
    private static func name(
        of partition: TopicPartition, _ unique: UUID128, ending: String
    ) -> String {
        let suffix = "-\(partition.partition).\(hex(unique.high))\(hex(unique.low))\(ending)"
        // Topic names are ASCII: characters are bytes.
        return String(partition.topic.prefix(255 - suffix.utf8.count)) + suffix
    }

    private static func hex(_ value: UInt64) -> String {
        let digits = String(value, radix: 16)
        return String(repeating: "0", count: 16 - digits.utf8.count) + digits
    }
}
