internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol
internal import Synchronization

/// Carries the leaders' proposals for in-sync sets to the controller, and its answers back.
///
/// One request is under way at a time, with every proposal that there is by then; one for each
/// partition. A request that fails as a whole is sent again.
///
/// Callable from any thread.
final class InSyncProposals: Sendable {
    private struct Entry: Sendable {
        let partition: Partition
        let proposal: LeaderRole.Proposal
    }
    private struct State {
        var waiting: [TopicPartition: Entry] = [:]
        var isAsking = false
    }
    private let state = Mutex(State())
    private let own: BrokerID
    private let ownEpoch: BrokerEpoch
    private let cluster: any ClusterControl
    private let loop: any EventLoop

    /// Between two requests after an error, in milliseconds.
    private static let pause: Int64 = 50
    /// Partitions in one request.
    private static let limit = 2000

    init(own: BrokerID, ownEpoch: BrokerEpoch, cluster: any ClusterControl) {
        self.own = own
        self.ownEpoch = ownEpoch
        self.cluster = cluster
        loop = cluster.loop
    }

    /// From any thread.
    func add(_ proposal: LeaderRole.Proposal, of partition: Partition) {
        let mustAsk = state.withLock { state in
            // Another thread may have brought the next one already.
            guard partition.openProposal == proposal else { return false }
            state.waiting[partition.id] = Entry(partition: partition, proposal: proposal)
            defer { state.isAsking = true }
            return !state.isAsking
        }
        if mustAsk { ask() }
    }

    private func ask() {
        let entries = state.withLock { state -> [Entry] in
            let ids = state.waiting.keys.sorted().prefix(Self.limit)
            let entries = ids.compactMap { state.waiting.removeValue(forKey: $0) }
            state.isAsking = !entries.isEmpty
            return entries
        }
        if entries.isEmpty { return }
        cluster.send(request(entries)) { [self] result in
            guard case .success(let response) = result, response.errorCode == 0 else {
                return askAgain(entries)
            }
            conclude(entries, response)
            ask()
        }
    }

    private func request(_ entries: [Entry]) -> AlterPartitionRequest {
        var request = AlterPartitionRequest()
        (request.brokerId, request.brokerEpoch) = (own.rawValue, ownEpoch.rawValue)
        for entry in entries {
            var partition = AlterPartitionRequest.PartitionData()
            partition.partitionIndex = entry.partition.id.partition.rawValue
            partition.leaderEpoch = entry.proposal.leaderEpoch.rawValue
            partition.partitionEpoch = entry.proposal.partitionEpoch.rawValue
            partition.newIsrWithEpochs = zip(entry.proposal.inSync, entry.proposal.brokerEpochs).map
            {
                var member = AlterPartitionRequest.BrokerState()
                (member.brokerId, member.brokerEpoch) = ($0.rawValue, $1.rawValue)
                return member
            }
            if request.topics.last?.topicId != entry.partition.topicID {
                var topic = AlterPartitionRequest.TopicData()
                topic.topicId = entry.partition.topicID
                request.topics.append(topic)
            }
            request.topics[request.topics.count - 1].partitions.append(partition)
        }
        return request
    }

    private func conclude(_ entries: [Entry], _ response: AlterPartitionResponse) {
        var answers: [UUID128: [Int32: AlterPartitionResponse.PartitionData]] = [:]
        for topic in response.topics {
            for partition in topic.partitions {
                answers[topic.topicId, default: [:]][partition.partitionIndex] = partition
            }
        }
        var missing: [Entry] = []
        for entry in entries {
            let index = entry.partition.id.partition.rawValue
            if let answer = answers[entry.partition.topicID]?[index] {
                entry.partition.proposalAnswered(answer, to: entry.proposal)
            } else {
                missing.append(entry)
            }
        }
        if !missing.isEmpty { askAgain(missing) }
    }

    private func askAgain(_ entries: [Entry]) {
        state.withLock { state in
            for entry in entries where state.waiting[entry.partition.id] == nil {
                state.waiting[entry.partition.id] = entry
            }
        }
        loop.execute { [self] in
            _ = loop.schedule(at: loop.now.adding(milliseconds: Self.pause)) { [self] in ask() }
        }
    }
}
