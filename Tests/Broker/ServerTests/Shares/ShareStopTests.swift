import ApusPrimitives
import ApusRequests
import ApusWireProtocol
import Testing

@testable import ApusServer

@Suite("The share partitions of a broker that is stopping") struct ShareStopTests {
    @Test("a fetch that arrives after the stop loads none")
    func lateFetch() throws {
        let queue = try ShareQueue([["a"]])
        let (shares, worker) = (queue.fixture.broker.shares, try queue.worker("1"))
        // The broker still leads the partition, and still serves its connections.
        shares.stop()
        let response = try worker.call(worker.request())
        #expect(response.onlyPartition?.errorCode == ErrorCode.notLeaderOrFollower.rawValue)
        #expect(shares.survey().partitionCount == 0)
        withExtendedLifetime(queue) {}
    }
}
