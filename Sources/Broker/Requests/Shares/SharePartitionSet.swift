internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol
internal import Synchronization

/// The share partitions that this broker has loaded. Callable from any thread.
final class SharePartitionSet: Sendable {
    private static let limit = 100_000

    let context: ShareContext
    private let drivers = Guarded<[SharePartitionKey: SharePartitionDriver]>([:])
    /// Set under the lock.
    private let isClosed = Atomic(false)

    init(_ context: ShareContext) { self.context = context }

    var all: [SharePartitionDriver] { drivers.withLock { $0.values.inRepeatableOrder(by: \.key) } }

    subscript(key: SharePartitionKey) -> SharePartitionDriver? { drivers.withLock { $0[key] } }

    /// Loads the share partition if necessary, and keeps it loaded until the caller detaches.
    func attach(
        _ key: SharePartitionKey, to led: LedPartition, in view: ClusterView, on loop: any EventLoop
    ) throws(Refusal) -> SharePartitionDriver {
        while true {
            var outdated: SharePartitionDriver?
            let driver = try drivers.withLock {
                (drivers) throws(Refusal) -> SharePartitionDriver? in
                if isClosed.load(ordering: .relaxed) {
                    throw Refusal(.notLeaderOrFollower, "this broker is stopping")
                }
                if let found = drivers[key], found.serves(led.partition, in: led.epoch) {
                    return found
                }
                outdated = drivers.removeValue(forKey: key)
                if drivers.count >= Self.limit { return nil }
                drivers[key] = SharePartitionDriver(
                    key, of: led.partition, in: led.epoch, view: view, context, on: loop
                ) { [self] in remove($0) }
                return drivers[key]
            }
            outdated?.end()
            guard let driver else {
                throw Refusal(
                    .unknownServerError, "this broker has loaded \(Self.limit) share partitions")
            }
            if driver.attach() { return driver }
        }
    }

    /// Loads no more share partitions. One that is never ended would keep the set in memory.
    func close() { drivers.withLock { _ in isClosed.store(true, ordering: .relaxed) } }

    private func remove(_ driver: SharePartitionDriver) {
        drivers.withLock { if $0[driver.key] === driver { $0[driver.key] = nil } }
    }
}

/// A partition that this broker leads, and the epoch in which it does.
struct LedPartition {
    let partition: Partition
    let epoch: LeaderEpoch

    /// - Parameter access: nil if everything is allowed.
    init(_ key: SharePartitionKey, in view: ClusterView, access: Access? = nil) throws(Refusal) {
        let topic = try view.topicName(key.topic)
        guard access?.allows(.read, .topic(topic)) ?? true else {
            throw Refusal(.topicAuthorizationFailed, "Topic authorization failed.")
        }
        partition = try view.partition(topic, key.partition.rawValue)
        // The replica may be ahead of the view.
        guard let image = view.image.topic(key.topic)?[key.partition],
            image.leader == view.settings.nodeID
        else { throw Refusal(.notLeaderOrFollower, "this broker is not the partition's leader") }
        epoch = image.leaderEpoch
    }
}
