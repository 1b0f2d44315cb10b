import ApusMetadata
import ApusPrimitives
import ApusRequests
import ApusSettings
import ApusTestSupport
import Testing

@testable import ApusSimulation

@Suite("A controller that has not loaded the ACLs", .needsOptimiser)
struct NodePrincipalTests {
    private static let login = [
        "listeners": "SASL_PLAINTEXT://h:1", "sasl.enabled.mechanisms": "PLAIN",
        "sasl.mechanism.inter.broker.protocol": "PLAIN",
        "sasl.jaas.config":
            #"a.PlainLoginModule required username="node" password="p" user_node="p" user_alice="q";"#,
    ]

    @Test(
        "admits its own user only, and only with zookeeper.connect",
        arguments: [
            ("z", false, ["ANONYMOUS"]), ("z", true, ["node"]), ("", false, []), ("", true, []),
        ] as [(String, Bool, [String])])
    func admitted(connect: String, hasLogin: Bool, users: [String]) throws {
        var settings = hasLogin ? Self.login : [:]
        if !connect.isEmpty { settings["zookeeper.connect"] = connect }
        settings["authorizer.class.name"] =
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
        settings["allow.everyone.if.no.acl.found"] = "true"
        let scene = try ClusterScene(of: 1, seed: 1, overrides: [])
        let security = try NodeSecurity(
            try BrokerConfiguration(settings), SimulatedWorld(disk: SimulatedDisk()).world,
            scene.clients)
        let found = security.accessGuard { nil }
        let access = try #require(found)
        let admitted = ["ANONYMOUS", "node", "alice"].filter {
            access.isNode(Principal(user: $0), at: "10.0.0.1")
        }
        #expect(admitted == users)
    }
}
