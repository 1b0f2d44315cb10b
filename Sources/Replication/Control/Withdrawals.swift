package import ApusHealing
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
package import ApusPrimitives
internal import ApusSettings
internal import ApusWireProtocol

/// Keeps replicas out of the in-sync sets while their log directory cannot be written or is slow, or their log is not whole.
///
/// Input: the machine's `Withdrawal`, the incomplete logs, and the newest metadata. Effects: fetching is paused, and the
/// controller is asked to remove the replicas. One whose log is interrupted does not stay eligible to lead either.
///
/// A replica that the controller has not removed within a second fetches again, because acks=all waits
/// for it. When all nodes share a slow disk, there may be no controller for as long as that lasts.
///
/// It takes no lock of a partition or a log, because a thread that hangs on the disk may hold it.
///
/// For the control loop only.
package final class Withdrawals {
    /// A request to leave one in-sync set.
    private struct Request: Hashable {
        let topic: TopicID
        let index: PartitionIndex
        let epoch: PartitionEpoch

        init(_ topic: TopicID, _ partition: PartitionImage) {
            (self.topic, index, epoch) = (topic, partition.index, partition.partitionEpoch)
        }
    }

    /// Partitions in one request.
    private static let limit = 2000
    /// Milliseconds before the request is repeated for unchanged metadata.
    private static let retryMilliseconds: Int64 = 5000
    /// Milliseconds for which a replica that is still in the in-sync set stays paused.
    private static let graceMilliseconds: Int64 = 1000

    private let node: BrokerID
    private let epoch: BrokerEpoch
    private let storage: Storage
    private let cluster: any ClusterControl
    private let partitions: PartitionSet
    private var requestsInFlight = 0
    private var troubles = Withdrawal()
    private var paused: Set<TopicPartition> = []
    /// Requests that the controller has accepted. With a slow disk, the metadata shows that much later.
    private var accepted: Set<Request> = []
    private let grace: Alarm
    /// What the last requests were based on.
    private var last:
        (
            offset: Offset, troubles: Withdrawal, incomplete: Set<TopicPartition>,
            acceptedCount: Int,
            time: MonotonicTime
        )?
    /// Other brokers can take the place of at least one replica in trouble.
    package private(set) var hasSuccessors = false
    /// At least one of them has.
    package private(set) var hasLeft = false

    private var loop: any EventLoop { cluster.loop }

    package init(
        node: BrokerID, epoch: BrokerEpoch, storage: Storage, cluster: any ClusterControl,
        partitions: PartitionSet
    ) {
        self.node = node
        self.epoch = epoch
        self.storage = storage
        self.cluster = cluster
        self.partitions = partitions
        grace = Alarm(in: partitions.control.scope)
    }

    /// To be called whenever the metadata changes, and periodically.
    package func reconcile(_ troubles: Withdrawal) {
        self.troubles = troubles
        let incomplete = storage.incompleteReplicas
        if !incomplete.isEmpty { partitions.context.fillGaps(of: incomplete) }
        if troubles == Withdrawal(), incomplete.isEmpty {
            (accepted, hasLeft, hasSuccessors) = ([], false, false)
            if last.take() != nil { pause([]) }
            return
        }
        let image = cluster.newestImage
        if requestsInFlight > 0 { return }
        if let last, last.offset == image.provenance.offset, last.troubles == troubles,
            last.incomplete == incomplete, last.acceptedCount == accepted.count,
            loop.now < last.time.adding(milliseconds: Self.retryMilliseconds)
        {
            return
        }
        let (paused, leaving) = plan(image, incomplete: incomplete)
        last = (image.provenance.offset, troubles, incomplete, accepted.count, loop.now)
        pause(paused)
        if leaving.isEmpty { return }
        grace.set(after: Self.graceMilliseconds) { [self] in resumeMembers() }
        for start in stride(from: 0, to: leaving.count, by: Self.limit) {
            send(leaving[start...].prefix(Self.limit))
        }
    }

    /// Whether any write waits for the syncs of this directory.
    package func hasSyncedReplica(in directory: Int) -> Bool {
        let image = cluster.newestImage
        return image.topicsByName.contains { topic in
            isSynced(topic, in: image)
                && topic.partitions.contains {
                    let id = TopicPartition(topic: topic.name, partition: $0.index)
                    return $0.replicas.contains(node) && isIn([directory], id)
                }
        }
    }

    /// Finds the replicas that stop fetching and those that ask to leave, and updates what follows from them.
    private func plan(
        _ image: MetadataImage, incomplete: Set<TopicPartition>
    ) -> (paused: Set<TopicPartition>, leaving: [(topic: TopicID, partition: PartitionImage)]) {
        let minimum = partitions.view.now.settings.topicDefaults.minInSyncReplicas
        var paused: Set<TopicPartition> = []
        var leaving: [(topic: TopicID, partition: PartitionImage)] = []
        let earlier = exchange(&accepted, with: [])
        (hasLeft, hasSuccessors) = (false, false)
        for topic in image.topicsByName {
            let isSynced = !troubles.slow.isEmpty && self.isSynced(topic, in: image)
            let directories = troubles.unwritable + (isSynced ? troubles.slow : [])
            for partition in topic.partitions where partition.replicas.contains(node) {
                let id = TopicPartition(topic: topic.name, partition: partition.index)
                let isTroubled = troubles.isStopping || isIn(directories, id)
                guard isTroubled || incomplete.contains(id) else { continue }
                let request = Request(topic.id, partition)
                if earlier.contains(request) { accepted.insert(request) }
                let hasLostEnd = isInterrupted(id)
                let isMember = partition.isr.contains(node) && !earlier.contains(request)
                let isNeeded = image.needs(
                    node, for: partition, of: topic.id, brokerMinimum: minimum)
                let action = troubles.action(for: (isTroubled, hasLostEnd, isMember, isNeeded))
                if action == .stay { continue }
                // Even an idle fetch session would keep the replica in sync, or tell the leader of the log's old end.
                paused.insert(id)
                let mayLeave = !hasLostEnd || image.mayDisqualify(node, from: partition)
                if action == .leave, mayLeave, !earlier.contains(request) {
                    leaving.append((topic.id, partition))
                }
                if isTroubled, !hasLostEnd {
                    hasSuccessors = true
                    hasLeft = hasLeft || !isMember
                }
            }
        }
        return (paused, leaving)
    }

    private func pause(_ ids: Set<TopicPartition>) {
        grace.cancel()
        paused = ids
        partitions.control.pauseFetching(ids)
    }

    /// Resumes the replicas that are still in the in-sync set.
    private func resumeMembers() {
        let image = cluster.newestImage
        pause(
            paused.filter { id in
                guard let topic = image.topic(named: id.topic), let partition = topic[id.partition]
                else { return true }
                return !partition.isr.contains(node)
                    || accepted.contains(Request(topic.id, partition))
            })
    }

    private func isInterrupted(_ id: TopicPartition) -> Bool {
        storage.directories.contains { $0.log(id)?.loss?.isInterrupted == true }
    }

    /// A replica without a log is in every directory: its log may have found no room.
    private func isIn(_ directories: [Int], _ id: TopicPartition) -> Bool {
        !directories.isEmpty
            && storage.directories.firstIndex { $0.log(id) != nil }.map(directories.contains)
                ?? true
    }

    private func isSynced(_ topic: TopicImage, in image: MetadataImage) -> Bool {
        let own = image.configuration(of: ConfigResource(.topic, topic.name))
        // Parsing all settings of all topics would hold up the control loop.
        var overrides: [String: String] = [:]
        for name in ["acknowledge.after.flush", "flush.messages"] { overrides[name] = own[name] }
        let settings = TopicConfiguration(
            overrides: overrides, broker: partitions.view.now.settings)
        return settings.acknowledgesAfterFlush || settings.flushMessages < .max
    }

    private func send(_ leaving: ArraySlice<(topic: TopicID, partition: PartitionImage)>) {
        var request = AlterPartitionRequest(withdrawingFrom: leaving)
        (request.brokerId, request.brokerEpoch) = (node.rawValue, epoch.rawValue)
        request.isStopping = troubles.isStopping
        for (place, topic) in request.topics.enumerated() {
            guard let name = cluster.newestImage.topic(topic.topicId)?.name else { continue }
            for (number, asked) in topic.partitions.enumerated() {
                request.topics[place].partitions[number].hasLostEnd = isInterrupted(
                    TopicPartition(topic: name, partition: PartitionIndex(asked.partitionIndex)))
            }
        }
        requestsInFlight += 1
        cluster.send(
            request,
            partitions.control.scope.callback { [self] result in
                requestsInFlight -= 1
                let results = ((try? result.get())?.topics ?? []).flatMap(\.partitions)
                // The response has the order of the request.
                for (asked, result) in zip(leaving, results)
                where result.errorCode == 0
                    && result.partitionIndex == asked.partition.index.rawValue
                {
                    accepted.insert(Request(asked.topic, asked.partition))
                }
                // If the partition has changed, the replica may be out already.
                let isOutdated = results.contains {
                    $0.errorCode == ErrorCode.invalidUpdateVersion.rawValue
                }
                if requestsInFlight == 0, !isOutdated { resumeMembers() }
                reconcile(troubles)
            })
    }
}

extension AlterPartitionRequest {
    /// Asks to take the sender out of these in-sync sets.
    init(withdrawingFrom leaving: ArraySlice<(topic: TopicID, partition: PartitionImage)>) {
        self.init()
        for (topicID, partition) in leaving {
            if topics.last?.topicId != topicID { topics.append(.with { $0.topicId = topicID }) }
            topics[topics.count - 1].partitions.append(.init(withdrawingFrom: partition))
        }
    }
}
