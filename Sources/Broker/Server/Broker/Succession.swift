internal import ApusMetadata
internal import ApusPrimitives
internal import Synchronization

/// Notices that another process has registered as this broker, as after a machine was given up for lost.
///
/// What the metadata says of the id from then on is meant for that one: this one must not lead or follow by it.
final class Succession: Sendable {
    private let node: BrokerID
    private let epoch: BrokerEpoch
    private let failed: @Sendable (String) -> Void
    private let isReplaced = Atomic(false)

    /// - Parameter failed: called once, when it is first seen.
    init(node: BrokerID, epoch: BrokerEpoch, failed: @escaping @Sendable (String) -> Void) {
        self.node = node
        self.epoch = epoch
        self.failed = failed
    }

    /// Whether this image or an earlier one shows it. For one thread at a time.
    func hasHappened(in image: MetadataImage) -> Bool {
        if isReplaced.load(ordering: .relaxed) { return true }
        guard let known = image.broker(node), known.epoch > epoch else { return false }
        #if APUS_SABOTAGE
        if isSabotaged("ignoredSuccessor") { return false }
        #endif
        isReplaced.store(true, ordering: .relaxed)
        failed("another process has registered as broker \(node); only one may have that node.id")
        return true
    }
}
