import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusServer
@testable import ApusSettings

@Suite("Controllers that are formatted again under the cluster's id")
struct SecondHistoryTests {
    private let id = "\(UUID128(high: 1, low: 2))"

    @Test("--standalone does not begin a cluster that another controller belongs to")
    func standalone() throws {
        let cluster = try ClusterFixture(of: 2, quorum: .found(at: [1, 2]))
        try cluster.format(1, as: id, "--standalone")
        try cluster.format(2, as: id, "--no-initial-controllers")
        try cluster.start([1, 2])
        cluster.stop(1)
        removeTree("\(cluster.directory)/1")
        try cluster.format(1, as: id, "--standalone")
        let reason = refusal { try cluster.start([1]) }
        #expect(reason.contains("exists already: controller 127.0.0.1:\(cluster.ports[1])"))
    }

    @Test("a voter with the old metadata stops beside two that have begun again")
    func survivor() throws {
        let cluster = try ClusterFixture(of: 3, isFormatted: false)
        for number in 1...3 { try cluster.format(number, as: id) }
        try cluster.start([1, 2, 3])
        cluster.stopAll()
        for number in 1...2 {
            removeTree("\(cluster.directory)/\(number)")
            try cluster.format(number, as: id)
        }
        try cluster.start([1, 2])

        // Unlike the fixture, the launcher ends a start when the node fails.
        let settings = [
            "node.id": "3", "log.dirs": "\(cluster.directory)/3",
            "listeners": "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:\(cluster.ports[2])",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": (1...3).map(cluster.address(of:)).joined(separator: ","),
        ]
        let (configuration, _) = try ConfigurationLoader.load(settings, hostName: "localhost")
        let reason = refusal {
            _ = try NodeLauncher(configuration).start(in: .posix(log: cluster.log)) { _ in }.stop()
        }
        #expect(reason.contains("the cluster has two histories"))
        try cluster.connect(to: 1).createTopic("new")
    }
}
