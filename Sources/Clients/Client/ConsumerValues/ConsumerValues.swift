package import ApusPrimitives

/// One partition of one topic.
public struct KafkaPartition: Sendable, Hashable, Comparable, CustomStringConvertible {
    package let base: TopicPartition

    package init(_ base: TopicPartition) { self.base = base }

    /// The partition of `topic` with this number.
    public init(_ topic: String, _ partition: Int32) { base = TopicPartition(topic, partition) }

    /// The topic's name.
    public var topic: String { base.topic }
    /// The partition's number, from 0.
    public var partition: Int32 { base.partition.rawValue }
    /// For example `orders-3`.
    public var description: String { base.description }

    /// Orders by topic, then by number.
    public static func < (left: Self, right: Self) -> Bool { left.base < right.base }
}

/// Where reading begins in a partition.
public struct ReadStart: Sendable, Hashable {
    enum Kind: Hashable {
        case earliest, latest
        case offset(Offset)
        case time(Timestamp)

        var isOffset: Bool { if case .offset = self { true } else { false } }
    }

    let kind: Kind

    /// At the oldest record that the partition still has.
    public static let earliest = ReadStart(kind: .earliest)
    /// After the newest record: only what is written from then on is read.
    public static let latest = ReadStart(kind: .latest)

    /// At this offset.
    public static func offset(_ offset: Int64) -> ReadStart {
        ReadStart(kind: .offset(Offset(offset)))
    }

    /// At the first record with this timestamp or a later one, or at the end if there is none.
    /// Timestamps are milliseconds since 1970.
    public static func timestamp(_ milliseconds: Int64) -> ReadStart {
        ReadStart(kind: .time(Timestamp(milliseconds)))
    }
}

/// Where reading stops. The loop ends when all of its partitions have come that far.
public struct ReadEnd: Sendable {
    enum Kind {
        case never, end
        case offsets([TopicPartition: Offset])
    }

    let kind: Kind

    /// The loop waits for new records.
    public static let never = ReadEnd(kind: .never)
    /// At the end that each partition has when its reading begins.
    public static let end = ReadEnd(kind: .end)

    /// Before these offsets. Partitions that are not listed stop as for `end`.
    public static func offsets(_ offsets: [KafkaPartition: Int64]) -> ReadEnd {
        ReadEnd(kind: .offsets(Dictionary(offsets.map { ($0.base, Offset($1)) }) { $1 }))
    }
}

/// The topics that a member of a group reads.
public struct TopicSubscription: Sendable {
    enum Kind {
        /// Sorted, each once.
        case names([String])
        case pattern(String)
    }

    let kind: Kind

    /// These topics. One that does not exist is read once it has been created.
    public static func topics(_ names: [String]) -> TopicSubscription {
        TopicSubscription(kind: .names(names.exactSet.sortedTexts))
    }

    /// Every topic, except internal ones, whose whole name matches a regular expression. New topics
    /// are noticed within `metadataMaximumAge`.
    public static func pattern(_ expression: String) -> TopicSubscription {
        TopicSubscription(kind: .pattern(expression))
    }

    func validate() throws {
        switch kind {
        case .names(let names):
            guard !names.isEmpty, names.allSatisfy({ (1...249).contains($0.utf8.count) }) else {
                throw KafkaError(
                    .invalidArgument, "a subscription needs topic names of 1 to 249 characters")
            }
        case .pattern(let expression):
            do { _ = try Regex(expression) } catch {
                throw KafkaError(
                    .invalidArgument, "\(expression) is not a regular expression: \(error)")
            }
        }
    }

    /// Sorted. nil for a pattern until all topics are known.
    func topics(in catalog: TopicCatalog) -> [String]? {
        switch kind {
        case .names(let names): return names
        case .pattern(let expression):
            guard catalog.hasAllTopics, let regex = try? Regex(expression) else { return nil }
            return catalog.topics.values.filter {
                !$0.isInternal && (try? regex.wholeMatch(in: $0.name)) != nil
            }.map(\.name).sortedByBytes()
        }
    }
}

/// How far a group has read a partition.
///
/// One that comes from a record or a consumer belongs to the topic that was read. It cannot be
/// committed to a topic that was created again under the same name.
public struct GroupOffset: Sendable, Hashable {
    /// The offset of the next record to read.
    public var offset: Int64
    /// The leader epoch of the record before it. With it, the next owner can detect truncation.
    public var leaderEpoch: Int32?
    /// Text that the coordinator stores with the offset.
    public var metadata: String
    /// Zero if it is not known.
    package var topicID = TopicID.zero

    /// Creates an offset to commit.
    public init(_ offset: Int64, leaderEpoch: Int32? = nil, metadata: String = "") {
        self.offset = offset
        self.leaderEpoch = leaderEpoch
        self.metadata = metadata
    }

    init(_ position: LogPosition, in topicID: TopicID) {
        self.init(
            position.offset.rawValue,
            leaderEpoch: position.epoch < .zero ? nil : position.epoch.rawValue)
        self.topicID = topicID
    }

    /// Compares the offset, the leader epoch and the metadata.
    public static func == (left: Self, right: Self) -> Bool {
        left.offset == right.offset && left.leaderEpoch == right.leaderEpoch
            && left.metadata == right.metadata
    }

    /// Hashes the offset.
    public func hash(into hasher: inout Hasher) { hasher.combine(offset) }

    var position: LogPosition {
        LogPosition(offset: Offset(offset), epoch: LeaderEpoch(leaderEpoch ?? -1))
    }
}

/// Who a member is in its group. A transaction sends it with offsets, so that the coordinator can
/// reject a member that has been replaced.
public struct GroupMetadata: Sendable, Hashable {
    /// The group's name.
    public let groupID: String
    /// The generation of a classic group, or the member epoch with KIP-848.
    public let generation: Int32
    /// The member's id.
    public let memberID: String
    /// The `group.instance.id` of a static member.
    public let instanceID: String?
}
