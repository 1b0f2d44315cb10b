internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// What a response says about one partition.
struct ShareResult: Sendable {
    let key: SharePartitionKey
    var acknowledgeError: Refusal?
    var fetchError: Refusal?
    var batches: AcquiredBatches?

    init(_ key: SharePartitionKey, acknowledgeError: Refusal? = nil) {
        self.key = key
        self.acknowledgeError = acknowledgeError
    }
}

extension [ShareResult] {
    /// One list for each topic, with one result for each partition.
    fileprivate var byTopic: [[ShareResult]] {
        var topics: [[ShareResult]] = []
        for var result in sorted(by: {
            ($0.key.topic, $0.key.partition) < ($1.key.topic, $1.key.partition)
        }) {
            if topics.last?.last?.key.topic != result.key.topic { topics.append([]) }
            let last = topics.count - 1
            if topics[last].last?.key.partition == result.key.partition {
                let other = topics[last].removeLast()
                result.acknowledgeError = other.acknowledgeError ?? result.acknowledgeError
                result.fetchError = other.fetchError ?? result.fetchError
                result.batches = other.batches ?? result.batches
            }
            topics[last].append(result)
        }
        return topics
    }
}

extension LeaderHints {
    fileprivate mutating func leader<Leader: NamedLeader>(
        of key: SharePartitionKey, after error: Refusal?
    ) -> Leader? {
        guard let error else { return nil }
        return leader(after: error.code.rawValue, of: "", key.topic, key.partition.rawValue)
    }
}

extension ShareFetchResponse.LeaderIdAndEpoch: NamedLeader {}
extension ShareAcknowledgeResponse.LeaderIdAndEpoch: NamedLeader {}
extension ShareFetchResponse.NodeEndpoint: NamedNode {}
extension ShareAcknowledgeResponse.NodeEndpoint: NamedNode {}

extension NamedLeader {
    /// Clients take the default of 0 for a broker's id.
    fileprivate static var unknown: Self {
        var leader = Self()
        (leader.leaderId, leader.leaderEpoch) = (-1, -1)
        return leader
    }
}

extension ShareFetchResponse {
    init(
        _ results: [ShareResult], lockDuration: Int32, _ image: MetadataImage,
        for client: any Connection
    ) {
        self.init()
        var hints = LeaderHints(image)
        acquisitionLockTimeoutMs = lockDuration
        responses = results.byTopic.messages { topic, results in
            topic.topicId = results[0].key.topic
            topic.partitions = results.messages { data, result in
                data.partitionIndex = result.key.partition.rawValue
                data.errorCode = result.fetchError?.code.rawValue ?? 0
                data.errorMessage = result.fetchError?.message
                data.acknowledgeErrorCode = result.acknowledgeError?.code.rawValue ?? 0
                data.acknowledgeErrorMessage = result.acknowledgeError?.message
                data.currentLeader =
                    hints.leader(of: result.key, after: result.fetchError)
                    ?? hints.leader(of: result.key, after: result.acknowledgeError) ?? .unknown
                // Java's client refuses null.
                data.records = result.batches?.payload ?? .bytes(.empty)
                data.acquiredRecords = (result.batches?.loan.ranges ?? []).messages {
                    acquired, range in
                    (acquired.firstOffset, acquired.lastOffset) = (
                        range.first.rawValue, range.last.rawValue
                    )
                    acquired.deliveryCount = range.deliveryCount
                }
            }
        }
        nodeEndpoints = hints.nodes(for: client)
    }

    init(_ refusal: Refusal) {
        self.init()
        (errorCode, errorMessage) = (refusal.code.rawValue, refusal.message)
    }
}

extension ShareAcknowledgeResponse {
    init(
        _ results: [ShareResult], lockDuration: Int32, _ image: MetadataImage,
        for client: any Connection
    ) {
        self.init()
        var hints = LeaderHints(image)
        acquisitionLockTimeoutMs = lockDuration
        responses = results.byTopic.messages { topic, results in
            topic.topicId = results[0].key.topic
            topic.partitions = results.messages { data, result in
                data.partitionIndex = result.key.partition.rawValue
                data.errorCode = result.acknowledgeError?.code.rawValue ?? 0
                data.errorMessage = result.acknowledgeError?.message
                data.currentLeader =
                    hints.leader(of: result.key, after: result.acknowledgeError) ?? .unknown
            }
        }
        nodeEndpoints = hints.nodes(for: client)
    }

    init(_ refusal: Refusal) {
        self.init()
        (errorCode, errorMessage) = (refusal.code.rawValue, refusal.message)
    }
}
