import ApusCoordination
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusMetadata

@Suite("Registrations that arrive late") struct LateRegistrationTests {
    /// The registration of a process that last saw broker 0 with this epoch.
    private func registration(_ incarnation: UInt64, seen: Int64) -> BrokerRegistrationRequest {
        var request = Scenario.registration(broker: 0, incarnation: incarnation)
        var writer = ByteWriter()
        writer.write(seen)
        request.unknownTaggedFields = [TaggedField(tag: 10_000, content: writer.finish())]
        return request
    }

    @Test("a dead process's registration does not replace its successor", arguments: [false, true])
    func late(isUnfenced: Bool) throws {
        var cluster = try Scenario()
        let first = try #require(cluster.image.broker(BrokerID(0))).epoch.rawValue
        let (dead, running) = (registration(2, seen: first), registration(3, seen: first))
        let epoch = cluster.commit(cluster.machine.registerBroker(running, cluster.context))
            .brokerEpoch
        #expect(epoch > first)
        if isUnfenced {
            cluster.commit(
                try cluster.machine.unfenceBroker(BrokerID(0), epoch: BrokerEpoch(epoch)))
        }
        let late = cluster.machine.registerBroker(dead, cluster.context)
        #expect(late.response.errorCode == ErrorCode.staleBrokerEpoch.rawValue)
        #expect(late.records.isEmpty)

        let repeated = cluster.machine.registerBroker(running, cluster.context).response
        #expect(repeated.errorCode == 0 && repeated.brokerEpoch == epoch)
        let next = cluster.machine.registerBroker(registration(4, seen: epoch), cluster.context)
        #expect(next.response.errorCode == 0)
    }
}
