internal import ApusPrimitives
internal import ApusWireProtocol

/// One answer for consecutive offsets of a partition.
struct Acknowledgement: Sendable {
    let partition: SharedPartition
    var offsets: ClosedRange<Int64>
    let type: AcknowledgeType
    /// When the lock ends. After that the leader would refuse it, and with it all the others of its
    /// partition in the same request.
    var expires: MonotonicTime
}

extension Acknowledgement {
    init(_ key: Loan.Key, _ type: AcknowledgeType, _ expires: MonotonicTime) {
        self.init(
            partition: key.partition, offsets: key.offset...key.offset, type: type, expires: expires
        )
    }
}

extension [Acknowledgement] {
    /// In the order of the partitions.
    var byPartition: [(key: SharedPartition, value: [Acknowledgement])] {
        Dictionary(grouping: self, by: \.partition).sorted { $0.key < $1.key }
    }
}

/// A member's share session at one leader, and the requests that continue it.
///
/// States: *new* (epoch 0), which only a ShareFetch can leave; *open*. ShareFetch and ShareAcknowledge
/// advance the same epoch, so at most one request is in flight.
struct ShareSession: Sendable {
    struct Flight {
        let acknowledgements: [Acknowledgement]
        /// The partitions that it fetches from.
        var fetched: Set<SharedPartition> = []
        var maxRecords = 0
        var isLast = false
        let sentAt: MonotonicTime
    }

    private let group: String
    private let memberID: String
    private var epoch: Int32 = 0
    /// The partitions that the leader has in the session.
    private(set) var partitions: Set<SharedPartition> = []
    var flight: Flight?
    /// Not sent yet.
    var pending: [Acknowledgement] = []
    /// How long a lock lasts, as the leader last said.
    var lockMilliseconds: Int64 = 30_000
    var renewAt: MonotonicTime?
    /// After a failed request.
    var backoff = RetryPauses()
    /// Bounds the rate of fetches if the leader responds at once without records.
    var quietUntil: MonotonicTime?
    /// When the leader last responded to a fetch.
    var fetchedAt = MonotonicTime(nanoseconds: .min)

    init(group: String, memberID: String) { (self.group, self.memberID) = (group, memberID) }

    var isOpen: Bool { epoch > 0 }

    /// The leader has taken the request in flight.
    mutating func advanceEpoch() { epoch = epoch == .max ? 1 : epoch + 1 }

    /// The next request opens a new session.
    mutating func restart() { (epoch, partitions, pending, renewAt) = (0, [], [], nil) }

    /// Renewal begins after a third of a lock's time, which leaves room for a second attempt.
    mutating func scheduleRenewal(now: MonotonicTime) {
        renewAt = renewAt ?? now.adding(milliseconds: max(lockMilliseconds / 3, 1))
    }

    // MARK: Requests

    /// Carries the pending acknowledgements, which must all be of `wanted` partitions.
    mutating func fetch(
        _ wanted: Set<SharedPartition>, maxRecords: Int, now: MonotonicTime,
        _ settings: ConsumerSettings
    ) -> ShareFetchRequest {
        var request = ShareFetchRequest()
        (request.groupId, request.memberId, request.shareSessionEpoch) = (group, memberID, epoch)
        // Acknowledgements and renewals wait for the response.
        request.maxWaitMs = Int32(
            min(settings.fetchMaxWait.milliseconds, 500, lockMilliseconds / 6))
        request.minBytes = Int32(clamping: settings.fetchMinBytes)
        request.maxBytes = Int32(clamping: settings.fetchMaxBytes)
        request.maxRecords = Int32(clamping: maxRecords)
        request.batchSize = request.maxRecords
        // record_limit (KIP-1206). Version 1 lacks it, and lends up to the end of a batch.
        request.shareAcquireMode = 1
        let batches = Self.batches(of: pending)
        request.topics = Self.byTopic(wanted.subtracting(partitions).union(batches.keys)).map {
            var topic = ShareFetchRequest.FetchTopic()
            topic.topicId = $0.id
            topic.partitions = $0.partitions.map { partition in
                var part = ShareFetchRequest.FetchPartition()
                part.partitionIndex = partition.index
                part.acknowledgementBatches = (batches[partition] ?? []).map { $0.encoded() }
                return part
            }
            return topic
        }
        request.forgottenTopicsData = Self.byTopic(partitions.subtracting(wanted)).map {
            var topic = ShareFetchRequest.ForgottenTopic()
            (topic.topicId, topic.partitions) = ($0.id, $0.partitions.map(\.index))
            return topic
        }
        flight = Flight(
            acknowledgements: pending, fetched: wanted, maxRecords: maxRecords, sentAt: now)
        (partitions, pending) = (wanted, [])
        return request
    }

    /// - Parameter isLast: ends the session, which releases what the member still holds.
    mutating func acknowledge(
        _ acknowledgements: [Acknowledgement], isLast: Bool = false, now: MonotonicTime
    ) -> ShareAcknowledgeRequest {
        var request = ShareAcknowledgeRequest()
        (request.groupId, request.memberId) = (group, memberID)
        request.shareSessionEpoch = isLast ? -1 : epoch
        request.isRenewAck = acknowledgements.first?.type == .renew
        let batches = Self.batches(of: acknowledgements)
        request.topics = Self.byTopic(Set(batches.keys)).map {
            var topic = ShareAcknowledgeRequest.AcknowledgeTopic()
            topic.topicId = $0.id
            topic.partitions = $0.partitions.map { partition in
                var part = ShareAcknowledgeRequest.AcknowledgePartition()
                part.partitionIndex = partition.index
                part.acknowledgementBatches = (batches[partition] ?? []).map { $0.encoded() }
                return part
            }
            return topic
        }
        flight = Flight(acknowledgements: acknowledgements, isLast: isLast, sentAt: now)
        return request
    }

    /// In the order of their offsets, with neighbours of one type joined.
    private static func batches(of all: [Acknowledgement]) -> [SharedPartition: [Acknowledgement]] {
        Dictionary(grouping: all, by: \.partition).mapValues { some in
            var joined: [Acknowledgement] = []
            for next in some.sorted(by: { $0.offsets.lowerBound < $1.offsets.lowerBound }) {
                if let last = joined.last, last.type == next.type,
                    last.offsets.upperBound == next.offsets.lowerBound - 1
                {
                    joined[joined.count - 1].offsets =
                        last.offsets.lowerBound...next.offsets.upperBound
                } else {
                    joined.append(next)
                }
            }
            return joined
        }
    }

    private static func byTopic(_ partitions: Set<SharedPartition>) -> [(
        id: TopicID, partitions: [SharedPartition]
    )] {
        Dictionary(grouping: partitions, by: \.topicID).map { ($0, $1.sorted()) }
            .sorted { $0.id < $1.id }
    }
}

/// The two requests have the same batch under two names.
private protocol EncodedAcknowledgement {
    init()
    var firstOffset: Int64 { get set }
    var lastOffset: Int64 { get set }
    var acknowledgeTypes: [Int8] { get set }
}

extension ShareFetchRequest.AcknowledgementBatch: EncodedAcknowledgement {}
extension ShareAcknowledgeRequest.AcknowledgementBatch: EncodedAcknowledgement {}

extension Acknowledgement {
    fileprivate func encoded<Batch: EncodedAcknowledgement>() -> Batch {
        var batch = Batch()
        (batch.firstOffset, batch.lastOffset) = (offsets.lowerBound, offsets.upperBound)
        batch.acknowledgeTypes = [type.rawValue]
        return batch
    }
}
