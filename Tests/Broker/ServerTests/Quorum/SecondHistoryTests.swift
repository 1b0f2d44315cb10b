import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusServer
@testable import ApusSettings

@Suite("Controllers that are formatted again under the cluster's id")
struct SecondHistoryTests {
    private let id = "\(UUID128(high: 1, low: 2))"

    /// Unlike the fixture, the launcher ends a start when the node fails.
    private func launch(
        _ number: Int, of cluster: ClusterFixture, _ key: String, _ controllers: String
    ) throws -> any RunningNode {
        let settings = [
            "node.id": "\(number)", "log.dirs": "\(cluster.directory)/\(number)",
            "listeners":
                "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:\(cluster.ports[number - 1])",
            "controller.listener.names": "CONTROLLER", "controller.quorum.\(key)": controllers,
        ]
        let (configuration, _) = try ConfigurationLoader.load(settings, hostName: "localhost")
        return try NodeLauncher(configuration).start(in: .posix(log: cluster.log)) { _ in }
    }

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

        let voters = (1...3).map(cluster.address(of:)).joined(separator: ",")
        let reason = refusal { _ = try launch(3, of: cluster, "voters", voters).stop() }
        #expect(reason.contains("the cluster has two histories"))
        try cluster.connect(to: 1).createTopic("new")
        cluster.stopAll()
        #expect(
            refusal { try cluster.start([3]) }.contains("3/__cluster_metadata-0/apus-two-histories")
        )
    }

    @Test("a sole voter that has begun again stops when it finds the older history")
    func unnoticedBeginning() throws {
        let cluster = try ClusterFixture(of: 2, quorum: .found(at: [1, 2]))
        for number in [1, 2] {
            try cluster.format(number, as: id, "--standalone")
            try cluster.start([number])
            cluster.stop(number)
        }
        try cluster.start([1])
        let first = "127.0.0.1:\(cluster.ports[0])"
        let second = try? launch(2, of: cluster, "bootstrap.servers", first)
        defer { _ = second?.stop() }
        let files = PosixFileSystem()
        try eventually {
            try files.attributes("\(cluster.directory)/2/__cluster_metadata-0/apus-two-histories")
                != nil
        }
        try cluster.connect(to: 1).createTopic("new")
    }
}
