internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// A share group (KIP-932): its members, their assignment, and which share partitions it has.
///
/// Members never revoke partitions, so each gets its target with its next heartbeat. Only partitions
/// whose state the share coordinator has initialized are assigned.
///
/// States: *Empty* and *Stable*; in either, at most one `ShareOperation` runs. Inputs: heartbeats,
/// session timers, requests of administrators, results of orders, and the cluster's topics. A decision
/// changes nothing: it yields records and a `ShareGroupChange`, which `follow` applies after the
/// records have been replayed. A steady heartbeat costs no record and no timer.
///
/// A restart loses deadlines, the operation and `awaitedTopics`. The next heartbeat initializes what is
/// missing, and administrators repeat their requests. Now and then a heartbeat also orders a check that
/// the share coordinators still have the initialized partitions.
package struct ShareGroup: Sendable {
    /// Milliseconds after which an operation counts as failed.
    static let operationTimeout: Int64 = 30_000
    /// Milliseconds between two checks for lost state.
    static let checkInterval: Int64 = 30_000

    package private(set) var image: ShareGroupImage
    private var deadlines: [ExactString: MonotonicTime] = [:]
    private(set) var operation: ShareOperation?
    /// The last change of the cluster's topics that the partitions were compared with.
    private(set) var seenTopics: Offset?
    /// When the target was computed; nil if the next one need not wait.
    private(set) var assignedAt: MonotonicTime?
    /// After a failed initialization: the earliest time of the next attempt.
    private(set) var retryAt: MonotonicTime?
    /// Topics that members subscribed to before they were created, until they are initialized.
    /// After a restart, the next heartbeat finds them again if the image has `awaitsTopics`.
    private(set) var awaitedTopics: Set<ExactString> = []
    private var nextCheck: MonotonicTime?
    private var backoff = Backoff(1_000...30_000)

    init(id: String) { image = ShareGroupImage(id: id) }

    package var id: String { image.id }
    package var isEmpty: Bool { image.members.isEmpty }

    mutating func replay(_ record: GroupRecord) { image.replay(record) }
}

/// What a decision about a share group depends on.
struct ShareGroupContext {
    let cluster: MetadataImage
    let settings: ShareGroupSettings
    let now: MonotonicTime
    let isMemoryUsedUp: Bool
}

typealias ShareDraft = GroupDraft<ShareGroupImage>

/// An order that is under way.
struct ShareOperation: Sendable {
    let order: ShareStateOrder
    /// The administrator's request, with its response as far as it is known; nil if a heartbeat
    /// started the operation.
    var request: (ticket: ShardTicket, answer: GroupAnswer)?
    let started: MonotonicTime
}

/// What follows when the records of a decision are in the log.
package struct ShareGroupChange: Sendable {
    let group: String
    var answer: (ticket: ShardTicket, answer: GroupAnswer)?
    /// The member whose session is renewed, and the one that was removed.
    var renewed: String?
    var removed: String?
    /// Set if the partitions were compared with the cluster's topics.
    var seenTopics: Offset?
    var awaitedTopics: Set<ExactString> = []
    var hasAssigned = false
    var operation: ShareOperation?
}

// MARK: Volatile state

extension ShareGroup {
    mutating func follow(
        _ change: ShareGroupChange, in cluster: MetadataImage, _ step: inout GroupStep
    ) {
        if let member = change.renewed { renewSession(of: member, &step) }
        if let member = change.removed, deadlines.removeValue(forKey: member) != nil {
            step.cancelTimer(.session(group: id.exact, member: member.exact))
        }
        if change.hasAssigned { assignedAt = step.now.monotonic }
        if let topics = change.seenTopics {
            (seenTopics, awaitedTopics) = (topics, change.awaitedTopics)
            if isRetryDue(at: step.now.monotonic) { retryAt = nil }
        }
        if let operation = change.operation {
            self.operation = operation
            step.order(operation.order)
            step.setTimer(
                .shareOperation(group: id.exact),
                at: operation.started.adding(milliseconds: Self.operationTimeout))
        }
        // The last member may leave before its heartbeat has noticed a new topic.
        if isEmpty { awaitedTopics = awaitedTopics.filter { cluster.topic(named: $0.text) != nil } }
        if change.renewed != nil { orderCheckIfDue(&step) }
    }

    private mutating func orderCheckIfDue(_ step: inout GroupStep) {
        let now = step.now.monotonic
        guard operation == nil, nextCheck ?? now <= now else { return }
        nextCheck = now.adding(milliseconds: Self.checkInterval)
        let initialized = image.partitions.initialized
        if !initialized.isEmpty {
            step.order(ShareStateOrder(image, initialized) { _, _ in .restore })
        }
    }

    func isRetryDue(at now: MonotonicTime) -> Bool { retryAt.map { $0 <= now } ?? false }

    /// Makes the next heartbeat compare the partitions again, and assign new ones at once.
    mutating func endOperation(hasFailed: Bool, _ step: inout GroupStep) {
        step.cancelTimer(.shareOperation(group: id.exact))
        (operation, seenTopics, assignedAt) = (nil, nil, nil)
        retryAt = hasFailed ? step.now.monotonic.adding(milliseconds: backoff.next()) : nil
        if !hasFailed { backoff.reset() }
        nextCheck = nextCheck ?? step.now.monotonic.adding(milliseconds: Self.checkInterval)
    }

    /// Gives every member a whole session.
    mutating func activate(_ step: inout GroupStep) {
        for member in image.members.names { renewSession(of: member, &step) }
    }

    /// A deadline that moves to a later time moves its timer only when that fires.
    private mutating func renewSession(of member: String, _ step: inout GroupStep) {
        let timeout = step.shareSettings(of: id).sessionTimeout
        let deadline = step.now.monotonic.adding(milliseconds: Int64(timeout))
        if deadlines.updateValue(deadline, forKey: member.exact).map({ $0 > deadline }) ?? true {
            step.setTimer(.session(group: id.exact, member: member.exact), at: deadline)
        }
    }

    /// Removes the member if its session is over.
    func sessionTimerFired(of member: String, _ step: inout GroupStep) {
        guard let deadline = deadlines[member] else { return }
        let timer = GroupTimer.session(group: id.exact, member: member.exact)
        if step.now.monotonic < deadline { return step.setTimer(timer, at: deadline) }
        step.note(.info, "share group \(id): member \(member) was removed: its session timed out")
        // In case the log refuses the records.
        step.setTimer(timer, at: step.now.monotonic.adding(milliseconds: 1_000))
        step.append(
            image.removal(of: member), .share(ShareGroupChange(group: id, removed: member)))
    }
}
