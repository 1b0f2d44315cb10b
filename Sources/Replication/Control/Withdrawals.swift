internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
package import ApusPrimitives
internal import ApusSettings
internal import ApusWireProtocol

/// Keeps replicas out of the in-sync sets while their log directory cannot be written, or their log is not whole.
///
/// Input: the directories in trouble, the incomplete logs, and the newest metadata. Effects: fetching is paused, and the
/// controller is asked to remove the replicas, which also moves their leadership. A replica that
/// `MetadataImage.mayWithdraw` does not allow to leave goes on as usual. Once its directory is well,
/// a replica fetches and rejoins like any follower.
///
/// A replica that the controller has not removed within a second fetches again, because acks=all waits
/// for it. When all nodes share a slow disk, there may be no controller for as long as that lasts.
///
/// It takes no lock of a partition or a log, because a thread that hangs on the disk may hold it.
///
/// For the control loop only.
package final class Withdrawals {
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
    private var troubled: [Int] = []
    private let grace: Alarm
    /// What the last requests were based on.
    private var last:
        (offset: Offset, troubled: [Int], incomplete: Set<TopicPartition>, time: MonotonicTime)?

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
    ///
    /// - Parameter troubled: indexes into `Storage.directories`.
    package func reconcile(troubled: [Int]) {
        self.troubled = troubled
        let incomplete = storage.incompleteReplicas
        if troubled.isEmpty, incomplete.isEmpty {
            if last.take() != nil { pause([]) }
            return
        }
        let image = cluster.newestImage
        if requestsInFlight > 0 { return }
        if let last, last.offset == image.provenance.offset, last.troubled == troubled,
            last.incomplete == incomplete,
            loop.now < last.time.adding(milliseconds: Self.retryMilliseconds)
        {
            return
        }
        last = (image.provenance.offset, troubled, incomplete, loop.now)

        let minimum = partitions.view.now.settings.topicDefaults.minInSyncReplicas
        var paused: Set<TopicPartition> = []
        var leaving: [(topic: TopicID, partition: PartitionImage)] = []
        for topic in image.topicsByName {
            for partition in topic.partitions where partition.replicas.contains(node) {
                let id = TopicPartition(topic: topic.name, partition: partition.index)
                let hasBadDisk = !troubled.isEmpty && isTroubled(id)
                guard hasBadDisk || incomplete.contains(id) else { continue }
                let leaves = image.mayWithdraw(
                    node, from: partition, of: topic.id, brokerMinimum: minimum)
                if leaves { leaving.append((topic.id, partition)) }
                if hasBadDisk, leaves || !partition.isr.contains(node) { paused.insert(id) }
            }
        }
        pause(paused)
        if !leaving.isEmpty { resumeMembers(of: paused) }
        for start in stride(from: 0, to: leaving.count, by: Self.limit) {
            send(leaving[start...].prefix(Self.limit))
        }
    }

    private func pause(_ ids: Set<TopicPartition>) {
        grace.cancel()
        partitions.control.pauseFetching(ids)
    }

    /// After the grace period, resumes those that are still in the in-sync set.
    private func resumeMembers(of paused: Set<TopicPartition>) {
        grace.set(after: Self.graceMilliseconds) { [self] in
            let image = cluster.newestImage
            pause(paused.filter { image.partition($0)?.isr.contains(node) != true })
        }
    }

    /// A replica without a log counts too: its log may have found no room.
    private func isTroubled(_ id: TopicPartition) -> Bool {
        storage.directories.firstIndex { $0.log(id) != nil }.map(troubled.contains) ?? true
    }

    private func send(_ leaving: ArraySlice<(topic: TopicID, partition: PartitionImage)>) {
        var request = AlterPartitionRequest(withdrawingFrom: leaving)
        (request.brokerId, request.brokerEpoch) = (node.rawValue, epoch.rawValue)
        requestsInFlight += 1
        // The outcome arrives with the metadata.
        cluster.send(
            request,
            partitions.control.scope.callback { [self] _ in
                requestsInFlight -= 1
                reconcile(troubled: troubled)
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
