import ApusLogEngine
import ApusPrimitives
import ApusRecordFormat
import Testing

@testable import ApusCoordination
@testable import ApusMetadata

@Suite("A node stops after it learned the epoch of a forced quorum, and before it fetched")
struct ForcedEpochTests {
    @Test("an observer starts again, and an old voter does not")
    func restart() throws {
        let world = World.posix(log: CollectedLog())
        let path = "/tmp/apus-forced-\(UUID128.random(world.random))"
        defer { removeTree(path) }
        let directory = try LogDirectory.open(path, world: world)
        defer { try? directory.close() }
        let voters = (1...3 as ClosedRange<Int32>).map {
            QuorumVoter(id: BrokerID($0), directoryID: .zero, endpoints: [], kraftVersions: 0...1)
        }
        let log = try MetadataLog.open(
            in: directory, clusterID: "cluster", replica: voters[2].replica,
            MetadataSegments(bytes: 1 << 20, milliseconds: 60_000), world: world)
        let forced = try #require(ForcedQuorum(of: voters[0], after: LeaderEpoch(5)))
        let state = ElectionState(epoch: forced.epoch, leader: voters[0].id)
        try log.persist(state)

        #expect(try log.election(among: VoterSet(Array(voters.prefix(2)))) == state)
        #expect(throws: MetadataLogError.self) { try log.election(among: VoterSet(voters)) }
    }
}
