internal import ApusGroupsAndTransactions
internal import ApusPrimitives
internal import ApusWireProtocol

/// A member of a share group.
struct ShareMember: Hashable, Comparable, Sendable {
    let group: ExactString
    let id: ExactString

    init(group: String?, id: String?) throws(Refusal) {
        guard let group, (1...Int(Int16.max)).contains(group.utf8.count) else {
            throw Refusal(.invalidRequest, "the group id is missing or too long")
        }
        guard let id, (1...36).contains(id.utf16.count) else {
            throw Refusal(.invalidRequest, "a member id has 1 to 36 characters")
        }
        (self.group, self.id) = (group.exact, id.exact)
    }

    /// Of its session, and of one request. The group id is hashed with each partition, on the event loop.
    var partitionLimit: Int { min(20_000, (16 << 20) / group.text.utf8.count) }

    static func < (left: Self, right: Self) -> Bool {
        (left.group, left.id) < (right.group, right.id)
    }
}

/// The share sessions of a broker: which partitions each member fetches, and the epoch of its next request.
///
/// A session's states: *absent*; *open*. Epoch 0 opens one or replaces it, the expected epoch advances it, and -1
/// or the end of the connection that opened it closes it. No session is evicted to make room.
struct ShareSessionTable: Sendable {
    /// What a request has done to its session.
    struct Change: Sendable {
        /// nil if it is closed.
        var session: ShareSession?
        /// Those to fetch, in their order for this request.
        var partitions: [SessionPartition] = []
        /// Partitions that have left. Their records stay acquired.
        var dropped: [SessionPartition] = []
        /// Partitions in which the member's records are to be released.
        var released: [SessionPartition] = []
        /// A session that is closed or replaced.
        var ended: ShareSession?
    }

    private struct Entry {
        let session: ShareSession
        let connection: UInt64
        var nextEpoch: Int32 = 1
        var partitions: [SessionPartition] = []
        /// Selects the partition that comes first. The epoch would not do: acknowledgements advance it too.
        var fetchCount = 0
    }

    /// Partitions of all sessions together.
    private let totalLimit: Int
    private var entries: [ShareMember: Entry] = [:]
    private var members: [UInt64: Set<ShareMember>] = [:]
    private var partitionCount = 0

    init(totalLimit: Int = 500_000) { self.totalLimit = totalLimit }

    var count: Int { entries.count }

    func contains(_ member: ShareMember) -> Bool { entries[member] != nil }

    /// - Parameter limit: `group.share.max.share.sessions`
    mutating func open(
        _ member: ShareMember, on connection: UInt64, with keys: [SharePartitionKey], limit: Int
    ) throws(Refusal) -> Change {
        let old = entries[member]
        guard old != nil || entries.count < limit,
            partitionCount - (old?.partitions.count ?? 0) + keys.count <= totalLimit
        else {
            throw Refusal(.shareSessionLimitReached, "this broker has no room for a share session")
        }
        _ = close(member)
        var entry = Entry(session: ShareSession(member), connection: connection)
        entry.partitions = Self.adding(keys, to: [])
        partitionCount += entry.partitions.count
        entries[member] = entry
        members[connection, default: []].insert(member)
        return Change(
            session: entry.session, partitions: entry.partitions, dropped: old?.partitions ?? [],
            ended: old?.session)
    }

    /// For every epoch but 0. A refused request changes nothing.
    ///
    /// - Parameter changes: nil for a ShareAcknowledge.
    mutating func advance(
        _ member: ShareMember, epoch: Int32,
        changes: (added: [SharePartitionKey], forgotten: [SharePartitionKey])?
    ) throws(Refusal) -> Change {
        guard let index = entries.index(forKey: member) else {
            throw Refusal(.shareSessionNotFound, "the member has no share session on this broker")
        }
        if epoch == -1 { return close(member) }
        var entry = entries.values[index]
        guard epoch == entry.nextEpoch else {
            throw Refusal(
                .invalidShareSessionEpoch,
                "share session epoch \(entry.nextEpoch) expected, \(epoch) found")
        }
        entry.nextEpoch = epoch == .max ? 1 : epoch + 1
        var change = Change(session: entry.session)
        if let (added, forgotten) = changes {
            var partitions = Self.adding(added, to: entry.partitions)
            if !forgotten.isEmpty {
                let gone = Set(forgotten)
                change.dropped = partitions.filter { gone.contains($0.key) }
                partitions.removeAll { gone.contains($0.key) }
            }
            let total = partitionCount - entry.partitions.count + partitions.count
            guard partitions.count <= member.partitionLimit, total <= totalLimit else {
                throw Refusal(
                    .shareSessionLimitReached, "the share session has too many partitions")
            }
            (entry.partitions, partitionCount) = (partitions, total)
            entry.fetchCount += 1
            let first = entry.fetchCount % max(partitions.count, 1)
            change.partitions =
                first == 0 ? partitions : Array(partitions[first...] + partitions[..<first])
        }
        entries.values[index] = entry
        return change
    }

    /// Closes the sessions that a connection has opened, unless another one has replaced them.
    mutating func close(connection: UInt64) -> [Change] {
        members[connection]?.sorted().map { close($0) } ?? []
    }

    mutating func closeAll() -> [Change] { entries.keys.sorted().map { close($0) } }

    private mutating func close(_ member: ShareMember) -> Change {
        guard let entry = entries.removeValue(forKey: member) else { return Change() }
        partitionCount -= entry.partitions.count
        members[entry.connection]?.remove(member)
        if members[entry.connection]?.isEmpty == true { members[entry.connection] = nil }
        return Change(dropped: entry.partitions, released: entry.partitions, ended: entry.session)
    }

    private static func adding(
        _ keys: [SharePartitionKey], to partitions: [SessionPartition]
    ) -> [SessionPartition] {
        // The common case: the request lists what it acknowledges, which the session has.
        if keys.count <= 4, keys.allSatisfy({ key in partitions.contains { $0.key == key } }) {
            return partitions
        }
        var known = Set(partitions.map(\.key))
        return partitions + keys.filter { known.insert($0).inserted }.map(SessionPartition.init)
    }
}

/// One session, from its opening to its end. It has at most one fetch that waits. Callable from any thread.
final class ShareSession: Sendable {
    private struct State {
        var isOpen = true
        var fetch: ParkedShareFetch?
    }

    let member: ShareMember
    private let state = Guarded(State())

    init(_ member: ShareMember) { self.member = member }

    var isOpen: Bool { state.withLock { $0.isOpen } }

    /// Ends the fetch that waited before, or this one if the session has ended.
    func park(_ fetch: ParkedShareFetch) {
        state.withLock { $0.isOpen ? exchange(&$0.fetch, with: fetch) : fetch }?.cancel()
    }

    func unpark(_ fetch: ParkedShareFetch) {
        state.withLock { if $0.fetch === fetch { $0.fetch = nil } }
    }

    func end() { state.withLock { exchange(&$0, with: State(isOpen: false)).fetch }?.cancel() }
}

/// A partition of a session, which keeps its share partition loaded. Callable from any thread.
final class SessionPartition: Sendable {
    private struct State {
        var driver: SharePartitionDriver?
        var isDropped = false
        var reported: Int16?
    }

    let key: SharePartitionKey
    private let state = Guarded(State())

    init(_ key: SharePartitionKey) { self.key = key }

    var driver: SharePartitionDriver? { state.withLock { $0.driver } }

    /// The error code of the last response; nil before the first.
    var reported: Int16? {
        get { state.withLock { $0.reported } }
        set { state.withLock { $0.reported = newValue } }
    }

    /// Takes over an attachment, and gives up the one before.
    func keep(_ driver: SharePartitionDriver) {
        state.withLock { $0.isDropped ? driver : exchange(&$0.driver, with: driver) }?.detach()
    }

    func drop() { state.withLock { exchange(&$0, with: State(isDropped: true)).driver }?.detach() }
}
