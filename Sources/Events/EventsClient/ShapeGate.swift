internal import ApusClient
internal import ApusEvents
internal import ApusPrimitives

/// Keeps instances of a job that have different shapes from working at the same time.
///
/// Each member shows its shape in the user data of its subscription, and describes the group after every
/// assignment, before it takes a record. The members of a generation do not change, and the coordinator
/// refuses commits of any other generation. So nobody commits in a generation that has two shapes.
///
/// The rest is for progress. An instance waits outside the group while it has rivals. If it meets some
/// inside, it leaves again, unless it was there first.
///
/// It removes a member from the group only if that has this process's `instance` name. The member
/// must also be a rival, unless the group is rebalancing and so does not show its shapes.
struct ShapeGate: Sendable {
    enum Verdict { case work, pause, leave }

    private struct State: Sendable {
        /// The member id under which the instance has last been allowed to work.
        var admitted: String?
        var reason: String?
        /// The member ids of the rivals that it has seen last.
        var rivals: [String] = []
        /// nil while it is not waiting.
        var nextWarning: MonotonicTime?
    }

    private static let tag = Bytes("apus-job")

    private let request: WorkRequest
    private let claim: WorkRequest.StateClaim
    private let session: Session
    private let state = Watched(State())

    /// nil for work without state.
    init?(_ request: WorkRequest, _ session: Session) {
        guard let claim = request.claim else { return nil }
        (self.request, self.claim, self.session) = (request, claim, session)
    }

    var userData: Bytes {
        var writer = ByteWriter()
        writer.write(raw: Self.tag)
        writer.write(raw: claim.shape)
        return writer.finish()
    }

    /// For the offsets that this instance commits.
    var mark: String { StateMark.text(for: claim.shape) }

    // MARK: Outside the group

    /// Returns when the instance may join the group. Throws what the claim's `admit` throws.
    func waitForTurn() async throws {
        var backoff = Backoff(25...700)
        while try await !isFree() {
            let pause = backoff.next()
            try await session.runtime.sleep(milliseconds: pause + random(below: pause))
        }
        endWait()
    }

    /// Waits for a random time first, so that of two shapes that have left together one returns first.
    func waitAfterLeaving() async throws {
        try await session.runtime.sleep(milliseconds: 100 + random(below: 1000))
        try await waitForTurn()
    }

    private func isFree() async throws -> Bool {
        var committed: [Bytes] = []
        var own: [String] = []
        var ownShapes: [Bytes] = []
        let isFree = try await attempt(ifForbidden: true) {
            guard let group = try await session.kafka.describe(group: request.name) else {
                return true
            }
            let suspects = group.isRebalancing ? group.members : rivals(in: group)
            if suspects.isEmpty { return true }
            let marks = try await session.kafka.offsetMetadata(of: request.name)
            // A shape that has not committed anything may be about to be refused itself.
            committed = suspects.compactMap(Self.shape).filter {
                marks.values.map(StateMark.withoutStamp).contains(StateMark.text(for: $0))
            }
            let topics = request.topics + StateMark.partitions(in: marks).map(\.topic)
            own = suspects.compactMap { $0.id(ofInstance: request.instance, reading: topics) }
            ownShapes = suspects.filter { $0.instanceID.map(own.contains) == true }
                .compactMap(Self.shape)
            if group.isRebalancing, own.isEmpty, mayJoinRebalance(of: group, marks) { return true }
            wait(for: group.isRebalancing || own.count == suspects.count ? [] : suspects)
            return false
        }
        for shape in committed { try claim.admit(shape) }
        guard let instance = request.instance, !own.isEmpty else { return isFree ?? false }
        let steps = try ownShapes.flatMap(claim.steps)
        // The instance's predecessor has stopped. Taking its place would give this instance the
        // predecessor's partitions, without a rebalance. Its partitions of the steps would hold up
        // the other instances, because this one starts its steps only after they have stopped.
        return try await attempt(ifForbidden: true) {
            for step in steps {
                let id = GroupMember.id(ofInstance: instance, reading: step.topics)
                try await session.kafka.remove(instances: [id], from: step.name)
            }
            try await session.kafka.remove(instances: own, from: request.name)
            return false
        } ?? false
    }

    /// A group that is rebalancing does not show its subscriptions. Instances that start together should
    /// share that rebalance, but not with a known rival, and not if the last commits had no shape: members
    /// without one go on working, and another subscription beside theirs could split a partition number.
    private func mayJoinRebalance(of group: GroupDescription, _ marks: [KafkaPartition: String])
        -> Bool
    {
        let (known, own) = (
            state.value.rivals, marks.filter { request.topics.contains($0.key.topic) }
        )
        return StateMark.partitions(in: own).count == own.count
            && !group.members.contains { known.contains($0.id) }
    }

    // MARK: Inside the group

    /// What the member does with the assignment that it has now.
    func verdict(for member: String) async throws -> Verdict {
        let wasFirst = state.value.admitted == member
        let verdict = try await attempt(ifForbidden: Verdict.work) {
            guard let group = try await session.kafka.describe(group: request.name),
                !group.isRebalancing, group.members.contains(where: { $0.id == member })
            else {
                wait(for: [])
                return .pause
            }
            let rivals = self.rivals(in: group).filter { $0.id != member }
            guard rivals.isEmpty else {
                wait(for: rivals)
                // A member without a shape does not know that it should leave.
                let willLeave =
                    group.kind != .classic || rivals.allSatisfy { Self.shape($0) != nil }
                return wasFirst && willLeave ? .pause : .leave
            }
            if !wasFirst { try await awaitFormerInputs() }
            return .work
        }
        guard verdict == .work else { return verdict ?? .pause }
        state.update { $0.admitted = member }
        endWait()
        return .work
    }

    /// A consumer waits for open transactions only in its own partitions. The last one of another shape
    /// may have offsets in none of them, and its changes to the state may still be on their way.
    private func awaitFormerInputs() async throws {
        let marks = try await session.kafka.offsetMetadata(of: request.name)
        let former = StateMark.partitions(in: marks).filter { !request.topics.contains($0.topic) }
        if former.isEmpty { return }
        try await session.kafka.awaitStableOffsets(of: request.name, in: former)
    }

    // MARK: Rivals

    /// nil unless the member is an instance of a job with state.
    static func shape(_ member: GroupMember) -> Bytes? {
        guard let data = member.userData, data.count >= tag.count, data.slice(0..<tag.count) == tag
        else { return nil }
        return data.slice(tag.count..<data.count)
    }

    /// The members with another shape, and those without one that read a topic of the job.
    private func rivals(in group: GroupDescription) -> [GroupMember] {
        group.members.filter { member in
            if let shape = Self.shape(member) { return shape != claim.shape }
            let topics = Set(member.topics ?? [])
            // A consumer of the same name has changed the group's protocol, which hides all shapes.
            if group.kind != .classic, topics == Set(request.topics) { return false }
            return !topics.isDisjoint(with: request.topics)
        }
    }

    // MARK: Waiting

    /// Returns nil after a failure that may pass.
    ///
    /// - Parameter ifForbidden: the result if the cluster does not allow or support the requests.
    private func attempt<Success>(ifForbidden: Success, _ ask: () async throws -> Success)
        async throws -> Success?
    {
        do { return try await ask() } catch {
            let own = (error as? KafkaError)?.kind
            if own == .authorizationFailed || own == .unsupported { return ifForbidden }
            let translated = EventLogError.translating(error)
            guard let kind = (translated as? EventLogError)?.kind,
                [.unavailable, .failed].contains(kind)
            else { throw translated }
            warnIfDue("its group cannot be described: \(error)")
            return nil
        }
    }

    /// - Parameter rivals: none while the group is rebalancing.
    private func wait(for rivals: [GroupMember]) {
        guard let first = rivals.first else {
            return warnIfDue(state.value.reason ?? "its group is rebalancing")
        }
        let reason =
            "an instance with other declarations, or a consumer of the same name, is running, as the member "
            + "\(first.id) on \(first.host); this one goes on when all of those have stopped"
        state.update { $0.rivals = rivals.map(\.id) }
        if state.update({ exchange(&$0.reason, with: reason) }) != reason { claim.onWait(reason) }
        warnIfDue(reason)
    }

    private func warnIfDue(_ reason: String) {
        let now = session.runtime.now
        let isDue = state.update { state in
            let due = state.nextWarning ?? now.adding(milliseconds: 5000)
            state.nextWarning = now < due ? due : now.adding(milliseconds: 30_000)
            return now >= due
        }
        if isDue { session.kafka.report(.stalled, "the job \(request.name) waits: \(reason)") }
    }

    private func endWait() {
        let reason = state.update { state in
            state.nextWarning = nil
            return state.reason.take()
        }
        if reason != nil { claim.onWait(nil) }
    }

    private func random(below limit: Int64) -> Int64 {
        Int64(session.runtime.world.random.next() % UInt64(limit))
    }
}

/// The text beside the offsets that a job commits together with state. It names the job's shape, and
/// after a space it has the stamp of the state's progress.
enum StateMark {
    private static let prefix = "apus-state:"

    static func text(for shape: Bytes) -> String {
        prefix + String(CRC32C.checksum(shape), radix: 16)
    }

    static func withoutStamp(_ text: String) -> String { String(text.prefix { $0 != " " }) }

    static func author(of text: String) -> CommittedPosition.Author {
        guard text.hasPrefix(prefix) else { return .other }
        return .job(stamp: text.split(separator: " ").dropFirst().first.map(String.init))
    }

    /// The partitions whose offsets have a mark, in order.
    static func partitions(in metadata: [KafkaPartition: String]) -> [KafkaPartition] {
        metadata.filter { $0.value.hasPrefix(prefix) }.keys.sorted()
    }
}

extension GroupDescription {
    /// Whether it has members whose subscriptions the coordinator does not show.
    var isRebalancing: Bool { kind == .classic && state != "Stable" && !members.isEmpty }
}

extension GroupMember {
    /// With a topic, because one instance may read several under one name, each as a member.
    static func id(ofInstance instance: String, reading topics: [String]) -> String {
        "\(instance)-\(topics.min() ?? "")"
    }

    /// The member's instance id, if this instance has joined under it.
    ///
    /// - Parameter candidates: topics that it may read, for a member whose subscription is not shown.
    func id(ofInstance instance: String?, reading candidates: [String]) -> String? {
        guard let instance else { return nil }
        let subscriptions = topics.map { [$0] } ?? candidates.map { [$0] }
        let ids = subscriptions.map { Self.id(ofInstance: instance, reading: $0) }
        return ids.first { $0 == instanceID }
    }
}
