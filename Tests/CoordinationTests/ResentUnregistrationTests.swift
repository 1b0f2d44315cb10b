import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusCoordination
@testable import ApusMetadata

@Suite("UnregisterBroker that is sent again") struct ResentUnregistrationTests {
    @Test(
        "it spares a broker that has registered since the first attempt", arguments: [true, false])
    func registeredSince(wasCarriedOut: Bool) throws {
        var scenario = try Scenario(brokers: 2)
        var request = UnregisterBrokerRequest()
        request.brokerId = 1
        var forwarding = Forwarding(id: 7)
        forwarding.targets = ["1": try #require(scenario.image.broker(BrokerID(1))).incarnationID]
        if wasCarriedOut {
            _ = scenario.commit(scenario.machine.unregisterBroker(request))
            try scenario.start(broker: 1, incarnation: 2)
        }
        let again = scenario.machine.unregisterBroker(request, forwarding: forwarding)
        #expect(scenario.commit(again).errorCode == 0)
        #expect((scenario.image.broker(BrokerID(1)) != nil) == wasCarriedOut)
    }
}
