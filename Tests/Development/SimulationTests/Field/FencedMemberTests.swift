import ApusTestSupport
import Testing

@testable import ApusSimulation

@Suite("Members that pause for longer than their session", .needsOptimiser)
struct FencedMemberTests {
    /// Two members share two partitions. By turns one of them pauses, is thrown out, and goes on as
    /// if nothing had happened.
    private func takeTurns(_ sabotage: Sabotage, isClassic: Bool) throws {
        let field = try FieldScene(partitions: 2, sabotage: sabotage)
        #expect(try field.produce(try field.records(5))?.code == 0)
        let members: [any GroupMember] =
            isClassic ? field.classicMembers(2) : field.consumerMembers(2)
        field.start(members)
        for turn in 0..<6 {
            let standing = { members.map(\.standing).joined(separator: "; ") }
            try field.scene.within(30_000, "they settle: \(standing())") {
                field.group.isSettled(members)
            }
            let member = members[turn % 2]
            field.scene.onLoop { member.pause(12_000) }
            try field.scene.pass(milliseconds: 13_000)
        }
    }

    @Test(
        "commit in vain, and a server that takes such a commit is found out",
        arguments: [true, false])
    func commits(isClassic: Bool) throws {
        try takeTurns(.none, isClassic: isClassic)
        let violation = #expect(throws: Violation.self) {
            try takeTurns(.unfencedCommit, isClassic: isClassic)
        }
        let words = violation?.description ?? ""
        #expect(words.contains("a fenced member's commit is accepted"), "\(words)")
    }
}
