internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// Sends the leaders' proposals for in-sync sets to the controller, and applies its responses. One client loop
/// owns it.
///
/// One request is under way at a time. A proposal is read from its partition only when the request is built, so an
/// old one cannot overtake a new one. After a failure, the partitions are asked for their proposals again.
final class InSyncProposals {
    private typealias Entry = (partition: Partition, proposal: LeaderRole.Proposal)

    private static let retryMilliseconds: Int64 = 50
    /// Partitions in one request.
    private static let limit = 2000

    private let node: BrokerID
    private let epoch: BrokerEpoch
    private let cluster: any ClusterControl
    private let scope: Scope
    /// Not by name: a deleted topic's partition must not displace that of its successor.
    private var waiting: [ObjectIdentifier: Partition] = [:]
    private var isSending = false

    init(node: BrokerID, epoch: BrokerEpoch, cluster: any ClusterControl, scope: Scope) {
        self.node = node
        self.epoch = epoch
        self.cluster = cluster
        self.scope = scope
    }

    /// The partition has a new proposal.
    func add(_ partition: Partition) {
        waiting[ObjectIdentifier(partition)] = partition
        if !isSending { send() }
    }

    func removeAll() { waiting = [:] }

    private func send() {
        var entries: [Entry] = []
        for partition in waiting.values.sorted(by: { $0.id < $1.id })
        where entries.count < Self.limit {
            waiting[ObjectIdentifier(partition)] = nil
            if let proposal = partition.openProposal { entries.append((partition, proposal)) }
        }
        isSending = !entries.isEmpty
        guard isSending else { return }
        cluster.send(
            request(entries),
            scope.callback { [self, entries] result in
                let unanswered = apply(try? result.get(), to: entries)
                if unanswered.isEmpty { return send() }
                for partition in unanswered { waiting[ObjectIdentifier(partition)] = partition }
                scope.schedule(after: Self.retryMilliseconds) { [self] in send() }
            })
    }

    private func request(_ entries: [Entry]) -> AlterPartitionRequest {
        var request = AlterPartitionRequest()
        (request.brokerId, request.brokerEpoch) = (node.rawValue, epoch.rawValue)
        for entry in entries {
            var partition = AlterPartitionRequest.PartitionData()
            partition.partitionIndex = entry.partition.id.partition.rawValue
            partition.leaderEpoch = entry.proposal.leaderEpoch.rawValue
            partition.partitionEpoch = entry.proposal.partitionEpoch.rawValue
            partition.recoveryDetails = entry.proposal.recovery
            partition.newIsrWithEpochs = zip(entry.proposal.inSync, entry.proposal.brokerEpochs).map
            {
                var member = AlterPartitionRequest.BrokerState()
                (member.brokerId, member.brokerEpoch) = ($0.rawValue, $1.rawValue)
                return member
            }
            if request.topics.last?.topicId != entry.partition.topicID {
                request.topics.append(.with { $0.topicId = entry.partition.topicID })
            }
            request.topics[request.topics.count - 1].partitions.append(partition)
        }
        return request
    }

    /// Returns the partitions that the response leaves out.
    private func apply(_ response: AlterPartitionResponse?, to entries: [Entry]) -> [Partition] {
        guard let response, response.errorCode == 0 else { return entries.map(\.partition) }
        var results: [UUID128: [Int32: AlterPartitionResponse.PartitionData]] = [:]
        for topic in response.topics {
            for partition in topic.partitions {
                results[topic.topicId, default: [:]][partition.partitionIndex] = partition
            }
        }
        var missing: [Partition] = []
        for (partition, proposal) in entries {
            guard let result = results[partition.topicID]?[partition.id.partition.rawValue] else {
                missing.append(partition)
                continue
            }
            guard let event = result.event(for: proposal) else { continue }
            if case .proposalAccepted(_, let inSync, let epoch) = event {
                partition.context.liveness.acceptedSets.withLock {
                    $0.note(inSync, at: epoch, of: partition.topicID, partition.id.partition)
                }
            }
            partition.step(event)
        }
        return missing
    }
}

extension AlterPartitionResponse.PartitionData {
    /// nil if newer metadata is on its way, which ends the proposal.
    fileprivate func event(for proposal: LeaderRole.Proposal) -> ReplicaMachine.Event? {
        switch ErrorCode(rawValue: errorCode) ?? .unknownServerError {
        case .noError:
            .proposalAccepted(
                proposal, inSync: isr.map { BrokerID($0) }, PartitionEpoch(partitionEpoch))
        case .unknownTopicOrPartition, .unknownTopicId, .fencedLeaderEpoch, .invalidRequest,
            .invalidUpdateVersion, .newLeaderElected:
            nil
        default: .proposalRefused(proposal)
        }
    }
}
