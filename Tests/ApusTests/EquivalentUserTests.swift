internal import ApusTestSupport
internal import Testing

@testable internal import apus

/// To `String`, the Kelvin sign U+212A is a K.
@Suite("Users and passwords that differ only in Unicode normalization") struct EquivalentUserTests {
    @Test("they are different users, and different passwords")
    func users() async throws {
        let desk = try Desk()
        for user in ["Kate", "\u{212a}ate"] {
            await desk("user set \(user) --mechanism SCRAM-SHA-256", input: "hush\n")
        }
        try await eventually { await desk("user list").count >= 3 }
        #expect(await desk("user delete Kate").count { $0.contains("SCRAM-SHA-256") } == 1)

        var answers = ["K", "\u{212a}"]
        let outcome = await desk.run("user set bob") { $0.ask = { _, _ in answers.popLast() } }
        #expect(outcome.errors.contains("the two passwords differ"))
    }
}
