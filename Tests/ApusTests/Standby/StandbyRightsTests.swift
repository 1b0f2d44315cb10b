internal import ApusBrokerHarness
internal import ApusTestSupport
internal import Testing

@testable internal import apus

@Suite("apus standby, with a source that has ACLs", .timeLimit(.minutes(5)))
struct StandbyRightsTests {
    private let east: Desk
    /// The options that make a standby log in as bob, who is no super user.
    private let asBob: String

    init() async throws {
        east = try Desk.secure()
        asBob =
            "--source \(east.broker.addresses[Desk.Listener.saslSSL.rawValue]) --source-config \(try east.file(.saslSSL, Desk.bob))"
        await east("produce t", input: "a\n")
        await east("user set ann", input: "hers\n")
        await east(
            "acl add --allow User:bob --cluster --operation ClusterAction --operation Describe --operation DescribeConfigs"
        )
        await east(
            "acl add --allow User:bob --topic t --group * --operation Read --operation DescribeConfigs"
        )
    }

    @Test("ACLs follow, and passwords only for a super user over TLS")
    func following() async throws {
        let west = try Desk.secure()
        await west("standby start \(asBob)")
        try await west.awaitText("not a super user over TLS")
        #expect(await west("acl list") == east("acl list"))
        #expect(await !west("user list").joined().contains("ann"))
        #expect(await !west("standby status --json").joined().contains("hush"))
    }

    @Test("the way back from a site without an authorizer leaves the ACLs")
    func wayBack() async throws {
        let (west, before) = (try Desk(), await east("acl list"))
        await west.follow(east)
        await west("standby promote --execute")
        await east.follow(west)
        await east("standby promote --execute")
        #expect(await east("acl list") == before)
    }

    @Test("a hidden topic is a problem, and holds up no other")
    func hiddenTopic() async throws {
        await east("produce secret", input: "a\n")
        let west = try Desk()
        await west("standby start \(asBob)")
        try await west.awaitText("may not describe (1)")
        try await west.awaitText("a", from: "consume t")
    }

    @Test("a standby goes on following while its source refuses to hand over")
    func refusedHandover() async throws {
        let west = try Desk()
        await west("standby start \(asBob)")
        await west("standby status --wait-current")
        #expect(await west.run("standby promote --execute --timeout 1s").code != .success)
        try await west.awaitText("needs Alter")
        await east("produce t", input: "later\n")
        try await west.awaitText("later", from: "consume t")
    }
}
