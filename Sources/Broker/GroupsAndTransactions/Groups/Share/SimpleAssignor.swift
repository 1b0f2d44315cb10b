internal import ApusPrimitives

/// The assignor of share groups, which Kafka calls `simple`.
///
/// Topics with the same subscribers are assigned together. For their P partitions and M subscribers:
/// - each partition goes to ⌈M/P⌉ members, so every member gets at least one;
/// - the members' loads differ by at most one;
/// - members keep their partitions where that balance allows.
enum SimpleAssignor {
    static let name = "simple"

    /// What each member should have, in the order of `members`.
    static func assign(_ partitions: AssignedPartitions, to members: [AssignmentProblem.Member])
        -> [AssignedPartitions]
    {
        var subscribers: [TopicID: [Int]] = [:]
        for (index, member) in members.enumerated() {
            for topic in member.topics { subscribers[topic, default: []].append(index) }
        }
        var pools: [[Int]: [AssignedPartitions.Topic]] = [:]
        for topic in partitions.topics {
            if let readers = subscribers[topic.id] { pools[readers, default: []].append(topic) }
        }
        var assigned: [[(TopicID, [PartitionIndex])]] = members.map { _ in [] }
        for (readers, topics) in pools.sorted(by: { $0.value[0].id < $1.value[0].id }) {
            var pool = SharingPool(topics, memberCount: readers.count)
            pool.keep(readers.map { members[$0].current })
            pool.fill(otherLoads: readers.map { assigned[$0].count })
            for (reader, held) in zip(readers, pool.held) {
                assigned[reader] += held.map { (pool.slots[$0].topic, [pool.slots[$0].partition]) }
            }
        }
        return assigned.map { AssignedPartitions($0) }
    }
}

/// Partitions that the same members subscribe to. Both are identified by their positions.
private struct SharingPool {
    struct Slot: Hashable {
        let topic: TopicID
        let partition: PartitionIndex
    }

    let slots: [Slot]
    private let topics: [TopicID]
    /// By member: the positions of its partitions.
    private(set) var held: [[Int]]
    /// By partition: how many more members it needs.
    private var vacancies: [Int]
    /// The least load of a member, and how many more members may have one more.
    private let quota: Int
    private var extras: Int

    init(_ topics: [AssignedPartitions.Topic], memberCount: Int) {
        self.topics = topics.map(\.id)
        slots = topics.flatMap { topic in
            topic.partitions.map { Slot(topic: topic.id, partition: $0) }
        }
        let sharing = (memberCount + slots.count - 1) / slots.count
        held = Array(repeating: [], count: memberCount)
        vacancies = Array(repeating: sharing, count: slots.count)
        (quota, extras) = (sharing * slots.count).quotientAndRemainder(dividingBy: memberCount)
    }

    /// Leaves members what they have: first up to the quota, then one more while extras last.
    mutating func keep(_ current: [AssignedPartitions]) {
        let positions = Dictionary(uniqueKeysWithValues: zip(slots, slots.indices))
        var candidates = current.map { own in
            topics.flatMap { topic in
                own[topic].compactMap { positions[Slot(topic: topic, partition: $0)] }
            }[...]
        }
        for limit in [quota, quota + 1] {
            for member in held.indices {
                while held[member].count < limit, limit == quota || extras > 0,
                    let slot = candidates[member].popFirst()
                {
                    if vacancies[slot] > 0 { give(slot, to: member) }
                }
            }
        }
    }

    /// Fills the vacancies. Extras go to the members that have least of other topics.
    mutating func fill(otherLoads: [Int]) {
        var open = slots.indices.flatMap { repeatElement($0, count: vacancies[$0]) }[...]
        // Members take turns, so that each topic is spread too. Nobody gets a partition twice here:
        // if partitions are shared, the quota is 1.
        var needy = held.indices.filter { held[$0].count < quota }
        while !needy.isEmpty {
            for member in needy { give(open.removeFirst(), to: member) }
            needy.removeAll { held[$0].count == quota }
        }
        var takers = held.indices.filter { held[$0].count == quota }
            .sorted { (otherLoads[$0], $0) < (otherLoads[$1], $1) }
        for slot in open {
            // There are always more takers left than members that have this partition.
            guard let index = takers.firstIndex(where: { !held[$0].contains(slot) }) else {
                continue
            }
            give(slot, to: takers.remove(at: index))
        }
    }

    private mutating func give(_ slot: Int, to member: Int) {
        held[member].append(slot)
        vacancies[slot] -= 1
        if held[member].count > quota { extras -= 1 }
    }
}
