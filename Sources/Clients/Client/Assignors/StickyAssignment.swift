internal import ApusPrimitives

/// The `cooperative-sticky` assignor.
///
/// 1. Members keep what they own. Of two claims to a partition, the newer generation wins.
/// 2. Each free partition goes to the subscriber that has the fewest.
/// 3. Partitions move, one at a time, to subscribers that have at least two fewer than their owner.
/// 4. A partition that another member still claims is left out. That member revokes it and joins
///    again, and the next generation assigns it.
struct StickyAssignment {
    /// A partition, by the position of its topic.
    private struct Slot: Hashable {
        let topic: Int
        let index: Int32
    }

    private struct Claim {
        let generation: Int32
        /// nil if two members claim it in the same generation: then both must give it up.
        let member: Int?
    }

    private let topics: [SharedTopic]
    private var claims: [Slot: Claim] = [:]
    /// Of each member. What it owned comes first, so that it is the last to move.
    private var held: [[Slot]]

    static func shares(
        of topics: [SharedTopic], _ members: [MemberSubscription]
    ) -> [[TopicPartition]] {
        var assignment = StickyAssignment(topics, members)
        assignment.place()
        while assignment.moveOne() {}
        return assignment.held.enumerated().map { member, slots in
            slots.filter { assignment.claims[$0].map { $0.member == member } ?? true }
                .map { TopicPartition(topics[$0.topic].name, $0.index) }
        }
    }

    private init(_ topics: [SharedTopic], _ members: [MemberSubscription]) {
        self.topics = topics
        held = Array(repeating: [], count: members.count)
        let places = Dictionary(zip(topics.map(\.name.exact), topics.indices)) { $1 }
        for (number, member) in members.enumerated() {
            for partition in Set(member.owned) {
                guard let topic = places[partition.topic] else { continue }
                let slot = Slot(topic: topic, index: partition.partition.rawValue)
                let rival = claims[slot]?.generation
                if let rival, rival > member.generation { continue }
                claims[slot] = Claim(
                    generation: member.generation, member: rival == member.generation ? nil : number
                )
            }
        }
    }

    private mutating func place() {
        var free: [Slot] = []
        // Topics with few subscribers leave the least choice, so they go first.
        let order = topics.indices.sorted {
            (topics[$0].readers.count, $0) < (topics[$1].readers.count, $1)
        }
        for topic in order {
            let readers = Set(topics[topic].readers)
            for index in 0..<topics[topic].count {
                let slot = Slot(topic: topic, index: index)
                if let owner = claims[slot]?.member, readers.contains(owner) {
                    held[owner].append(slot)
                } else {
                    free.append(slot)
                }
            }
        }
        for slot in free { held[leastLoaded(of: slot.topic)].append(slot) }
    }

    private func leastLoaded(of topic: Int) -> Int {
        let readers = topics[topic].readers
        return readers.min { held[$0].count < held[$1].count } ?? readers[0]
    }

    /// Each move lowers the sum of the squared loads, so moving comes to an end.
    private mutating func moveOne() -> Bool {
        let fewest = held.map(\.count).min() ?? 0
        let donors = held.indices.filter { held[$0].count > fewest + 1 }
        var takers: [Int: Int] = [:]
        for donor in donors.sorted(by: { (held[$0].count, $0) > (held[$1].count, $1) }) {
            for place in held[donor].indices.reversed() {
                let topic = held[donor][place].topic
                let taker = takers[topic] ?? leastLoaded(of: topic)
                takers[topic] = taker
                guard held[taker].count + 1 < held[donor].count else { continue }
                let slot = held[donor].remove(at: place)
                held[taker].append(slot)
                return true
            }
        }
        return false
    }
}
