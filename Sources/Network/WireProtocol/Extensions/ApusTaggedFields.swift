package import ApusPrimitives

// Fields that Apus adds to Kafka's messages. Kafka's nodes and clients skip tags that they do not know.

extension [TaggedField] {
    /// "AP", far above the tags that Kafka assigns.
    private static var apusTag: UInt32 { 0x4150 }

    /// The first or a further field of Apus in one structure.
    subscript(apus number: UInt32) -> Bytes? {
        get { first { $0.tag == Self.apusTag + number }?.content }
        set {
            let tag = Self.apusTag + number
            removeAll { $0.tag == tag }
            if let newValue { append(TaggedField(tag: tag, content: newValue)) }
            sort { $0.tag < $1.tag }
        }
    }

    fileprivate var apusField: Bytes? {
        get { self[apus: 0] }
        set { self[apus: 0] = newValue }
    }

    fileprivate var apusNumber: Int64? {
        get { self[apusNumber: 0] }
        set { self[apusNumber: 0] = newValue }
    }

    /// nil if the field is absent or malformed.
    fileprivate subscript(apusNumber index: UInt32) -> Int64? {
        get {
            guard let field = self[apus: index] else { return nil }
            var reader = ByteReader(field)
            return try? reader.readInt64()
        }
        set {
            self[apus: index] = newValue.map { number in
                var writer = ByteWriter()
                writer.write(number)
                return writer.finish()
            }
        }
    }

    /// Empty if the field is absent or malformed.
    fileprivate var apusStrings: [String] {
        get {
            guard let field = apusField else { return [] }
            var reader = ByteReader(field)
            return (try? reader.readStrings(compact: true)) ?? []
        }
        set {
            var writer = ByteWriter()
            writer.write(elementCount: newValue.count, compact: true)
            for text in newValue { writer.write(string: text, compact: true) }
            let field = writer.finish()
            apusField = newValue.isEmpty ? nil : field
        }
    }
}

extension ElectLeadersRequest {
    /// The replicas that an unclean election is to choose; nil if the field is absent or malformed.
    package var namedLeaders: [TopicPartition: BrokerID]? {
        get {
            guard let field = unknownTaggedFields.apusField else { return nil }
            var reader = ByteReader(field)
            var leaders: [TopicPartition: BrokerID] = [:]
            do throws(DecodeError) {
                for _ in 0..<(try reader.readCount(compact: true)) {
                    let topic = try reader.readString(compact: true)
                    let index = PartitionIndex(try reader.readInt32())
                    leaders[TopicPartition(topic: topic, partition: index)] =
                        BrokerID(try reader.readInt32())
                }
            } catch {
                return nil
            }
            return leaders
        }
        set {
            unknownTaggedFields.apusField = newValue.map { leaders in
                var writer = ByteWriter()
                writer.write(elementCount: leaders.count, compact: true)
                for (id, leader) in leaders.sorted(by: { $0.key < $1.key }) {
                    writer.write(string: id.topic, compact: true)
                    writer.write(id.partition.rawValue)
                    writer.write(leader.rawValue)
                }
                return writer.finish()
            }
        }
    }
}

extension ElectLeadersResponse {
    /// Whether the controller has read the request's `namedLeaders`. Kafka's never does.
    package var followsNamedLeaders: Bool {
        get { unknownTaggedFields.apusField != nil }
        set { unknownTaggedFields.apusField = newValue ? .empty : nil }
    }
}

extension BrokerRegistrationResponse {
    /// The incarnation that this registration has ended; nil if there was none, or the controller does not say.
    package var predecessor: UUID128? {
        get { unknownTaggedFields.apusStrings.first.flatMap { UUID128($0) } }
        set { unknownTaggedFields.apusStrings = newValue.map { [$0.description] } ?? [] }
    }
}

extension ListOffsetsResponse.ListOffsetsPartitionResponse {
    /// The replica's high watermark, if it has kept on disk every record that it ever confirmed.
    package var syncedHighWatermark: Offset? {
        get { unknownTaggedFields.apusNumber.map { Offset($0) } }
        set { unknownTaggedFields.apusNumber = newValue?.rawValue }
    }
}

extension AlterPartitionRequest.PartitionData {
    /// The replicas that do not fetch from a leader which withdraws for that reason. Empty if the field is absent or malformed.
    package var silentFollowers: [BrokerID] {
        get {
            guard let field = unknownTaggedFields.apusField else { return [] }
            var reader = ByteReader(field)
            let ids: [Int32]? = try? reader.readIntegers(Int32.self, compact: true)
            return ids?.map { BrokerID($0) } ?? []
        }
        set {
            var writer = ByteWriter()
            writer.write(integers: newValue.map(\.rawValue), compact: true)
            let field = writer.finish()
            unknownTaggedFields.apusField = newValue.isEmpty ? nil : field
        }
    }
}

extension DescribeLogDirsResponse.DescribeLogDirsResult {
    /// The directories in this log directory that hold committed records which a replica truncated.
    package var truncatedTails: [String] {
        get { unknownTaggedFields.apusStrings }
        set { unknownTaggedFields.apusStrings = newValue }
    }
}

extension DescribeLogDirsResponse.DescribeLogDirsPartition {
    /// The bytes of the archive, and of the replica's records after it; nil unless the partition has archived records.
    package var sizeWithArchive: Int64? {
        get { unknownTaggedFields.apusNumber }
        set { unknownTaggedFields.apusNumber = newValue }
    }
}

extension FetchRequest {
    /// The follower asks for nothing, and only says that a large response is still arriving on another connection.
    package var isReceiving: Bool {
        get { unknownTaggedFields.apusField != nil }
        set { unknownTaggedFields.apusField = newValue ? .empty : nil }
    }

    /// Another fetcher of the follower waits in vain for this leader, so this request does not show that the follower keeps up.
    package var hasStalledFetcher: Bool {
        get { !unknownTaggedFields.isEmpty && unknownTaggedFields[apus: 1] != nil }
        set { unknownTaggedFields[apus: 1] = newValue ? .empty : nil }
    }
}

extension ApiVersionsRequest {
    /// Bytes that a broker sends back, so that the sender can time its link. If they are empty, the broker times its own.
    package var echo: Bytes? {
        get { unknownTaggedFields.apusField }
        set { unknownTaggedFields.apusField = newValue }
    }
}

extension ApiVersionsResponse {
    /// The request's `echo`.
    package var echo: Bytes? {
        get { unknownTaggedFields[apus: 1] }
        set { unknownTaggedFields[apus: 1] = newValue }
    }

    /// How long the broker's own echo takes, if `includeDiskWait` asks for it and it has been timed lately.
    package var echoMilliseconds: Int64? {
        get { unknownTaggedFields[apusNumber: 2] }
        set { unknownTaggedFields[apusNumber: 2] = newValue }
    }

    /// How long the broker has lately had to wait for its slowest part, on average, if `includeDiskWait` asks for it.
    package var meanWaitMilliseconds: Int64? {
        get { unknownTaggedFields.apusNumber }
        set { unknownTaggedFields.apusNumber = newValue }
    }
}

extension BrokerHeartbeatRequest {
    /// Limits `wantFence` to the times when every partition can do without the broker.
    package var staysIfNeeded: Bool {
        get { unknownTaggedFields.apusField != nil }
        set { unknownTaggedFields.apusField = newValue ? .empty : nil }
    }
}

extension ListPartitionReassignmentsResponse {
    /// What the controller's balancer does or waits for, a sentence each. Empty while it is off.
    package var balancerStatus: [String] {
        get { unknownTaggedFields.apusStrings }
        set { unknownTaggedFields.apusStrings = newValue }
    }
}

/// Something that a broker knows to be wrong with itself.
package struct BrokerTrouble: Sendable, Equatable {
    package enum Kind: String, Sendable {
        // The name is a topic, and the number a partition.
        case incompleteReplica, lostRecords, underMinimum
        // The name is a log directory.
        case refusedWrites, failedReads, vanishedDirectory, newDirectory
        // The name is the directory in which a start has kept a journal.
        case damagedJournal, droppedJournal
        /// The name is the directory of a log that was set aside, and the number its size in bytes.
        case strayLog
        /// The name is the directory of a log, and the number the free bytes that its repair lacks.
        case repairLacksRoom
        /// The name says which log cannot be created, and why.
        case refusedLog
        /// The name is a listener, and the number the seconds that its certificate has left.
        case expiringCertificate
        /// The name says what has stood still, and the number for how many seconds.
        case stalled
        // The name says what is slow beside the other brokers, and the number its mean wait in milliseconds.
        case slow, slowWithoutHarm
        /// The name is a log directory that is slow by any measure, and the number the mean milliseconds of its syncs.
        case slowSyncs
        /// The number is a broker that it cannot reach.
        case unreachableBroker
        /// The name is why the bucket fails, and the number the seconds that records have waited for it.
        case archiveFails
        /// The name is the bytes that wait for the bucket, and the number the seconds that they have.
        case archiveLags
        /// The name is a sentence on what the bucket has lost.
        case archiveLoss
        /// The name says what cannot be read and why, and the number for how many seconds reads have failed.
        case archiveReadsFail
        // The name is the cluster's folder in the bucket.
        case archiveHalted, restoreUnfinished
        // The name is a sentence: on a standby's lag or a source's handover, or on what is not being copied.
        case standby, standbyProblem
        // These have neither.
        case selfFenced, outOfDescriptors
    }

    /// The name of a `slow` trouble that is about the network.
    package static let linkName = "the network link"

    package let kind: Kind
    package let name: String
    package let number: Int64

    package init(_ kind: Kind, _ name: String, _ number: Int64 = 0) {
        (self.kind, self.name, self.number) = (kind, name, number)
    }
}

extension DescribeLogDirsResponse {
    /// Three strings each. Kinds that this release does not know are left out.
    package var troubles: [BrokerTrouble] {
        get {
            let words = unknownTaggedFields.apusStrings
            return stride(from: 0, to: words.count - 2, by: 3).compactMap { start in
                BrokerTrouble.Kind(rawValue: words[start]).map {
                    BrokerTrouble($0, words[start + 1], Int64(words[start + 2]) ?? 0)
                }
            }
        }
        set {
            unknownTaggedFields.apusStrings = newValue.flatMap {
                [$0.kind.rawValue, $0.name, "\($0.number)"]
            }
        }
    }
}
