import ApusPrimitives
import Testing

@testable import ApusGroupsAndTransactions

@Suite("The assignor of streams groups")
struct StickyTaskAssignorTests {
    private typealias Member = StickyTaskAssignor.Member

    private func tasks(_ target: Tasks, _ role: TaskKind.Role) -> [String] {
        target.all.filter { $0.0.role == role }.map { "\($0.subtopology)_\($1)" }
    }

    @Test(
        "targets are complete and even, keep copies apart, and move the fewest active tasks",
        arguments: 1...60)
    func properties(seed: UInt64) {
        let random = SeededRandom(seed: seed)
        let parts = (0...random.below(3)).map {
            StickyTaskAssignor.Subtopology(
                id: "\($0)".exact, tasks: Int32(random.below(9)), hasState: random.below(3) > 0)
        }
        let standbys = random.below(3)
        var members: [Member] = []
        for _ in 0..<8 {
            if members.count > 1, random.below(3) == 0 {
                members.remove(at: random.below(members.count))
            } else {
                members.append(Member(process: "p\(random.below(4))".exact, current: .none))
            }
            let targets = StickyTaskAssignor.assign(parts, to: members, standbys: standbys)
            let copies = min(standbys, Set(members.map(\.process)).count - 1)
            let all = parts.flatMap { part in (0..<part.tasks).map { ("\(part.id)_\($0)", part) } }
            let active = targets.map { tasks($0, .active) }
            #expect(active.joined().sorted() == all.map(\.0).sorted())
            #expect(
                targets.flatMap { tasks($0, .standby) }.sorted()
                    == all.flatMap { Array(repeating: $0, count: $1.hasState ? copies : 0) }
                    .sorted())
            let quota = all.count / members.count
            #expect(active.allSatisfy { $0.count == quota || $0.count == quota + 1 })
            let held = zip(members, targets).flatMap { member, target in
                target.all.map { "\(member.process) \($0.subtopology)_\($1)" }
            }
            #expect(Set(held).count == held.count)

            let before = members.map { tasks($0.current, .active) }
            let keepable =
                before.reduce(0) { $0 + min($1.count, quota) }
                + min(before.count { $0.count > quota }, all.count % members.count)
            #expect(
                zip(before, active).reduce(0) { $0 + $1.0.count(where: $1.1.contains) } == keepable)
            members = zip(members, targets).map { Member(process: $0.process, current: $1) }
            let again = StickyTaskAssignor.assign(parts, to: members, standbys: standbys)
            #expect(again.map { tasks($0, .active) } == active)
        }
    }

    @Test("fewer tasks than members go to different processes")
    func spread() {
        let members = ["a", "a", "b", "b"].map { Member(process: $0, current: .none) }
        let targets = StickyTaskAssignor.assign(
            [.init(id: "0", tasks: 2, hasState: false)], to: members, standbys: 0)
        #expect(targets.map(\.count) == [1, 0, 1, 0])
    }
}
