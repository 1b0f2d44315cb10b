import ApusPrimitives
import Testing

@testable import ApusGroupsAndTransactions

@Suite("The assignor of share groups")
struct SimpleAssignorTests {
    private typealias Member = AssignmentProblem.Member

    private func topic(_ number: Int) -> TopicID { UUID128(high: 1, low: UInt64(number)) }

    private func partitions(_ counts: [Int]) -> AssignedPartitions {
        AssignedPartitions(
            counts.enumerated().map { (topic($0), (0..<Int32($1)).map { PartitionIndex($0) }) })
    }

    private func assign(_ all: AssignedPartitions, _ members: inout [Member]) {
        for (index, target) in SimpleAssignor.assign(all, to: members).enumerated() {
            members[index].current = target
        }
    }

    @Test("equal subscribers share evenly and move little", arguments: [1, 2, 3, 5, 12])
    func homogeneous(count: Int) {
        let all = partitions([count / 2, count - count / 2])
        var members: [Member] = []
        for size in Array(1...25) + (1...24).reversed() {
            let previousSize = members.count
            if size > previousSize {
                members.insert(Member(id: "m", topics: [topic(0), topic(1)]), at: size / 2)
            } else {
                members.remove(at: size / 3)
            }
            let before = members.map(\.current)
            assign(all, &members)
            let sharing = (size + count - 1) / count
            for (topic, partition) in all.all {
                #expect(members.count { $0.current.contains(partition, of: topic) } == sharing)
            }
            let loads = members.map(\.current.count)
            #expect(loads.allSatisfy { $0 >= 1 && $0 <= (loads.min() ?? 0) + 1 })
            // While no partition is shared, a member either gives partitions up or gets some.
            guard max(size, previousSize) <= count else { continue }
            for (old, new) in zip(before, members.map(\.current)) {
                #expect(old.isSubset(of: new) || new.isSubset(of: old))
            }
        }
    }

    @Test(
        "with any subscriptions, every partition is read, every subscriber reads, and nothing moves twice"
    )
    func mixed() {
        let random = SeededRandom(seed: 38)
        func next(_ range: ClosedRange<Int>) -> Int {
            range.lowerBound + Int(random.next() % UInt64(range.count))
        }
        for _ in 0..<150 {
            var members = (0..<next(1...9)).map { Member(id: "m\($0)", topics: []) }
            for _ in 0..<3 {
                let all = partitions((0..<4).map { _ in next(0...5) })
                members = members.map { member in
                    let topics = (0..<4).filter { _ in next(0...2) > 0 }.map(topic)
                    return Member(id: member.id, topics: topics, current: member.current)
                }
                assign(all, &members)
                var read = AssignedPartitions.none
                for member in members {
                    let allowed = all.filter { topic, _ in member.topics.contains(topic) }
                    #expect(member.current.isSubset(of: allowed))
                    #expect(member.current.isEmpty == allowed.isEmpty)
                    read = read.union(member.current)
                }
                let subscribed = Set(members.flatMap(\.topics))
                #expect(read == all.filter { topic, _ in subscribed.contains(topic) })
                #expect(SimpleAssignor.assign(all, to: members) == members.map(\.current))
            }
        }
    }
}
