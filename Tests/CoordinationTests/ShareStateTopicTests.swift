import ApusCoordination
import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@Suite("A topic named __share_group_state from before share groups") struct ShareStateTopicTests {
    @Test(
        "keeps them switched off unless it has the share coordinator's unlimited retention",
        arguments: [nil, "1000", "-1"] as [String?])
    func upgrade(retention: String?) throws {
        var cluster = try Scenario(
            brokers: 0, settings: ControllerSettings(supportedFeatures: SupportedFeatures.all))
        var registration = Scenario.registration(broker: 0, incarnation: 1)
        registration.features = SupportedFeatures.all.map { .init($0) }
        let registered = cluster.commit(
            cluster.machine.registerBroker(registration, cluster.context))
        cluster.commit(
            try cluster.machine.unfenceBroker(
                BrokerID(0), epoch: BrokerEpoch(registered.brokerEpoch)))
        let topic = Scenario.topic(
            "__share_group_state", settings: retention.map { [("retention.ms", $0)] } ?? [])
        var creation = CreateTopicsRequest()
        creation.topics = [topic]
        cluster.commit(cluster.machine.createTopics(creation, cluster.context))
        try #require(cluster.image.topic(named: topic.name) != nil)
        try #require(!SupportedFeatures.hasShareGroups(cluster.image))

        var request = UpdateFeaturesRequest()
        request.featureUpdates = [.with { ($0.feature, $0.maxVersionLevel) = ("share.version", 1) }]
        let response = cluster.commit(cluster.machine.updateFeatures(request, cluster.context))
        #expect(SupportedFeatures.hasShareGroups(cluster.image) == (retention == "-1"))
        if retention != "-1" {
            #expect(response.errorMessage?.contains("__share_group_state") == true)
        }
    }
}
