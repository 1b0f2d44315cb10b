package import ApusPrimitives

/// A shard's groups by id.
///
/// What the members of classic groups say of themselves is counted as it changes, for all groups of a
/// broker share the memory: whoever joins may say megabytes, and is kept for half an hour after it has gone.
/// The shard adds what the groups' offsets take.
package struct GroupTable: ~Copyable {
    package private(set) var all = SharedMap<ExactString, CoordinatedGroup>()
    private let memory: MemoryAllowance
    /// What is counted there of these groups.
    private var taken = 0

    init(memory: MemoryAllowance) { self.memory = memory }

    deinit { memory.take(-taken) }

    package var keys: SortedKeys<ExactString> { all.keys }
    package var names: some Sequence<String> { all.names }
    var isMemoryUsedUp: Bool { memory.isUsedUp }

    package subscript(id: String) -> CoordinatedGroup? {
        get { all[id] }
        set {
            take((newValue?.metadataBytes ?? 0) - (all[id]?.metadataBytes ?? 0))
            all[id] = newValue
        }
    }

    /// Changes a group in place; nil, and no call, when there is none.
    package mutating func update<Result, Failure: Error>(
        _ id: String, _ body: (inout CoordinatedGroup) throws(Failure) -> Result
    ) throws(Failure) -> Result? {
        var change = 0
        defer { take(change) }
        return try all.update(id) { (group) throws(Failure) in
            let before = group.metadataBytes
            defer { change = group.metadataBytes - before }
            return try body(&group)
        }
    }

    mutating func take(_ bytes: Int) {
        if bytes == 0 { return }
        taken += bytes
        memory.take(bytes)
    }
}

extension CoordinatedGroup {
    /// What a group keeps of a topic: its name, and who has what of it.
    static var topicBytes: Int { 300 }

    /// Members of consumer groups are as small as their requests' fields; what counts is the topics that their
    /// patterns match.
    var metadataBytes: Int {
        switch self {
        case .classic(let group): group.members.metadataBytes
        case .consumer(let group): group.image.topicCount * Self.topicBytes
        case .share(let group): group.image.byteCount
        case .streams(let group): group.image.byteCount
        case .unserved: 0
        }
    }
}
