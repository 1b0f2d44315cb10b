package import ApusPrimitives
package import ApusWireProtocol

/// One way of sharing out partitions that a member knows, and what it says about itself in it.
package struct ClassicProtocol: Equatable, Sendable {
    package let name: String
    package let metadata: Bytes

    package var byteCount: Int { name.utf8.count + metadata.count }

    package static func == (left: Self, right: Self) -> Bool {
        left.name.exact == right.name.exact && left.metadata == right.metadata
    }
}

/// A member of a classic group.
///
/// All of it is volatile: what is durable of a member lies in the group's `logged` record, from
/// which a member is made again after a restart.
package struct ClassicMember: Sendable {
    /// The request of a member that waits. It has one at most.
    package enum Parked: Equatable, Sendable {
        case nothing
        case join(ShardTicket)
        case sync(ShardTicket)
    }

    package let id: String
    /// Set for a static member (KIP-345).
    let instanceID: String?
    package let client: ShardClient
    /// Milliseconds.
    var sessionTimeout: Int32
    var rebalanceTimeout: Int32
    /// In the order of the member's preference.
    fileprivate(set) var protocols: [ClassicProtocol]
    /// The last one that was logged, also while the next is in the making.
    package var assignment: Bytes = .empty
    /// Until its first join is answered: it cannot send heartbeats before that, and a client that
    /// went away meanwhile is not noticed. One that takes its instance's place is not new.
    package var isNew = true
    /// When it is given up unless heard of before. Heartbeats move only this; the timer follows
    /// when it fires.
    package var deadline = MonotonicTime(nanoseconds: .max)
    /// For when its timer is set, if one is.
    package var timer: MonotonicTime?
    fileprivate(set) var parked = Parked.nothing
    /// Whether it has yet to ask for its assignment in this generation.
    fileprivate(set) var mustSync = false
    /// Grows from member to member: the order of a group.
    fileprivate var arrival: UInt64 = 0

    package init(
        id: String, client: ShardClient, request: JoinGroupRequest, version: Int16
    ) {
        self.id = id
        instanceID = request.groupInstanceId
        self.client = client
        sessionTimeout = request.sessionTimeoutMs
        rebalanceTimeout = request.rebalanceTimeout(version: version)
        protocols = request.ownProtocols
    }

    /// A member that came by another way than a join.
    package init(
        id: String, instanceID: String?, client: ShardClient, sessionTimeout: Int32,
        rebalanceTimeout: Int32, protocols: [ClassicProtocol]
    ) {
        self.id = id
        self.instanceID = instanceID
        self.client = client
        self.sessionTimeout = sessionTimeout
        self.rebalanceTimeout = rebalanceTimeout
        self.protocols = protocols
    }

    /// The member as the log has it. Of its protocols only the chosen one was logged.
    init(_ logged: GroupMetadataValue.MemberMetadata, chosen: String) {
        id = logged.memberId
        instanceID = logged.groupInstanceId
        client = ShardClient(id: logged.clientId, host: logged.clientHost)
        sessionTimeout = logged.sessionTimeout
        rebalanceTimeout =
            logged.rebalanceTimeout < 0 ? logged.sessionTimeout : logged.rebalanceTimeout
        protocols = [ClassicProtocol(name: chosen, metadata: logged.subscription)]
        assignment = logged.assignment
        isNew = false
    }

    var isStatic: Bool { instanceID != nil }

    package func metadata(for name: String?) -> Bytes {
        protocols.first { $0.name.exact == name?.exact }?.metadata ?? .empty
    }

    /// How much it says of itself.
    fileprivate var metadataBytes: Int { protocols.reduce(0) { $0 + $1.byteCount } }
}

extension JoinGroupRequest {
    /// Before version 1 a rebalance could last as long as a session.
    func rebalanceTimeout(version: Int16) -> Int32 {
        version == 0 || rebalanceTimeoutMs < 0 ? sessionTimeoutMs : rebalanceTimeoutMs
    }

    /// The protocols as they lie in the request's frame: for a look, not to be kept.
    var sharedProtocols: [ClassicProtocol] {
        protocols.map { ClassicProtocol(name: $0.name, metadata: $0.metadata) }
    }

    /// The protocols in memory of their own: the frame they came in need not stay.
    var ownProtocols: [ClassicProtocol] {
        protocols.map { ClassicProtocol(name: $0.name, metadata: $0.metadata.detached) }
    }
}

/// The members of a classic group.
///
/// Invariants: a static id names a member of that instance; `joining` is the number of members
/// with a parked join, `unsynced` of those that must sync; `metadataBytes` is what all say of
/// themselves together; `support` counts for each protocol the members that know it.
package struct ClassicMembers: Sendable {
    private var byID: [ExactString: ClassicMember] = [:]
    private(set) var staticIDs: [ExactString: String] = [:]
    private(set) var joining = 0
    private var unsynced = 0
    private(set) var metadataBytes = 0
    private var support: [ExactString: Int] = [:]
    private var arrivals: UInt64 = 0

    package var count: Int { byID.count }
    package var isEmpty: Bool { byID.isEmpty }
    var haveAllJoined: Bool { joining == byID.count }
    /// Whether every member has asked for its assignment.
    var haveAllSynced: Bool { unsynced == 0 }

    package subscript(id: String) -> ClassicMember? { byID[id] }

    /// In the order in which they came.
    package var inOrder: [ClassicMember] { byID.values.sorted { $0.arrival < $1.arrival } }

    /// The longest that any member takes for a rebalance, in milliseconds.
    var rebalanceTimeout: Int32 { byID.values.lazy.map(\.rebalanceTimeout).max() ?? 0 }

    /// - Precondition: no member has the id, and none its instance id.
    package mutating func add(_ member: ClassicMember) {
        precondition(byID[member.id] == nil, "a member joins twice")
        arrivals += 1
        var member = member
        member.arrival = arrivals
        if let instance = member.instanceID {
            precondition(staticIDs[instance] == nil, "two members of one instance")
            staticIDs[instance] = member.id
        }
        count(member, by: 1)
        byID[member.id] = member
    }

    @discardableResult package mutating func remove(_ id: String) -> ClassicMember? {
        guard let member = byID.removeValue(forKey: id) else { return nil }
        if let instance = member.instanceID { staticIDs[instance] = nil }
        count(member, by: -1)
        return member
    }

    /// Puts a static member in the place of another of the same instance. It keeps the place in
    /// the order and the assignment.
    package mutating func replace(_ id: String, with member: ClassicMember) {
        guard let old = remove(id) else { return }
        add(member)
        setMustSync(old.mustSync, of: member.id)
        byID[member.id]?.arrival = old.arrival
        byID[member.id]?.assignment = old.assignment
    }

    /// Changes what is not counted.
    package mutating func update(_ id: String, _ change: (inout ClassicMember) -> Void) {
        guard var member = byID[id] else { return }
        change(&member)
        byID[id] = member
    }

    mutating func setProtocols(_ protocols: [ClassicProtocol], of id: String) {
        guard var member = byID[id] else { return }
        count(member, by: -1)
        member.protocols = protocols
        count(member, by: 1)
        byID[id] = member
    }

    /// Keeps a member's request until there is an answer; gives back the one kept before.
    package mutating func park(_ request: ClassicMember.Parked, of id: String)
        -> ClassicMember.Parked
    {
        guard var member = byID[id] else { return .nothing }
        let earlier = member.parked
        if case .join = earlier { joining -= 1 }
        if case .join = request { joining += 1 }
        member.parked = request
        byID[id] = member
        return earlier
    }

    /// - Returns: whether it was otherwise before.
    @discardableResult mutating func setMustSync(_ mustSync: Bool, of id: String) -> Bool {
        guard var member = byID[id], member.mustSync != mustSync else { return false }
        unsynced += mustSync ? 1 : -1
        member.mustSync = mustSync
        byID[id] = member
        return true
    }

    private mutating func count(_ member: ClassicMember, by change: Int) {
        if case .join = member.parked { joining += change }
        if member.mustSync { unsynced += change }
        metadataBytes += change * member.metadataBytes
        // A name counts once, however often the member lists it.
        for name in member.protocols.map(\.name).exactSet {
            let sum = (support[name] ?? 0) + change
            support[name] = sum == 0 ? nil : sum
        }
    }
}

// MARK: The choice of a protocol

extension ClassicMembers {
    /// Whether every member knows one of the protocols.
    func shareOne(of protocols: [ClassicProtocol]) -> Bool {
        protocols.contains { support[$0.name] ?? 0 == byID.count }
    }

    /// Whether there is room for all that a member, new or known, says of itself now.
    func haveRoom(for protocols: [ClassicProtocol], of id: String, limit: Int) -> Bool {
        let said = protocols.reduce(0) { $0 + $1.byteCount }
        return metadataBytes - (byID[id]?.metadataBytes ?? 0) + said <= limit
    }

    /// The protocol that all know and most would rather have; of two with as many votes, the one
    /// that was voted for first.
    func chosenProtocol() -> String? {
        var votes: [ExactString: Int] = [:]
        var candidates: [String] = []
        for member in inOrder {
            guard let vote = member.protocols.first(where: { support[$0.name] == byID.count })
            else { continue }
            if votes[vote.name] == nil { candidates.append(vote.name) }
            votes[vote.name, default: 0] += 1
        }
        var chosen: String?
        for name in candidates where (votes[name] ?? 0) > (chosen.flatMap { votes[$0] } ?? 0) {
            chosen = name
        }
        return chosen
    }
}
