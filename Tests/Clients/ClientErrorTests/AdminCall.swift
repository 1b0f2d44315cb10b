import ApusClient
import ApusPrimitives
import ApusSecurity
import ApusWireProtocol

/// One call of `Admin`, and the API that it is about. It throws whatever it reports as a failure.
struct AdminCall: Sendable {
    let api: APIKey
    /// Codes that are an answer to this call, not a failure.
    let answers: [ErrorCode]
    let run: @Sendable (Admin) async throws -> Void

    private init(
        _ api: APIKey, answers: [ErrorCode] = [],
        _ run: @escaping @Sendable (Admin) async throws -> Void
    ) {
        (self.api, self.answers, self.run) = (api, answers, run)
    }

    static let all = topics + groups + transactions + access + nodes

    private static let partition = TopicPartition(topic: "t", partition: PartitionIndex(0))

    private static func check(_ failures: some Collection<ClientError>) throws {
        if let failure = failures.first { throw failure }
    }

    private static func check<Value>(_ outcomes: some Collection<Admin.Outcome<Value>>) throws {
        for outcome in outcomes { _ = try outcome.get() }
    }

    private static let topics = [
        AdminCall(.metadata, answers: [.rebootstrapRequired]) {
            _ = try await $0.cluster.topic("t")
        },
        AdminCall(.createTopics) { _ = try await $0.create(NewTopic(name: "t")) },
        AdminCall(.deleteTopics) { try await $0.delete(topic: "t") },
        AdminCall(.createPartitions) { try await $0.setPartitions(of: "t", to: 2) },
        AdminCall(.describeConfigs) { _ = try await $0.settings(of: .topic("t")) },
        AdminCall(.incrementalAlterConfigs) { try await $0.alter(.topic("t"), []) },
        AdminCall(.describeTopicPartitions) { _ = try await $0.eligibleLeaders(of: "t") },
        AdminCall(.listOffsets) { try check(await $0.offsets([partition: .latest]).values) },
        AdminCall(.deleteRecords) {
            try check(await $0.deleteRecords(before: [partition: .zero]).values)
        },
        AdminCall(.electLeaders, answers: [.electionNotNeeded]) {
            try check(await $0.electLeaders(of: [partition], isUnclean: false).values)
        },
        AdminCall(.alterPartitionReassignments, answers: [.electionNotNeeded]) {
            try check(await $0.reassign([partition: [BrokerID(1)]]).values)
        },
        AdminCall(.listPartitionReassignments) { _ = try await $0.reassignments() },
    ]

    private static let groups = [
        AdminCall(.findCoordinator) { try check(await $0.delete(groups: ["g"]).values) },
        AdminCall(.listGroups) { try check(await $0.listGroups().failures) },
        AdminCall(.deleteGroups) { try check(await $0.delete(groups: ["g"]).values) },
        AdminCall(.describeGroups) { try check(await $0.describe(groups: ["classic"]).values) },
        AdminCall(.shareGroupDescribe) { try check(await $0.describe(groups: ["share"]).values) },
        AdminCall(.streamsGroupDescribe) {
            try check(await $0.describe(groups: ["streams"]).values)
        },
        AdminCall(.consumerGroupDescribe) {
            try check(await $0.describe(groups: ["consumer"]).values)
        },
        AdminCall(.offsetFetch, answers: [.groupIdNotFound, .unknownTopicOrPartition]) {
            _ = try await $0.committedOffsets(of: "g")
        },
        AdminCall(.offsetCommit) {
            try check(await $0.setOffsets(of: "g", to: [partition: .zero]).values)
        },
        AdminCall(.offsetDelete, answers: [.groupIdNotFound, .unknownTopicOrPartition]) {
            try await Kafka($0.cluster, settings: KafkaSettings("")).deleteOffsets(
                of: "g", in: [KafkaPartition("t", 0)])
        },
        AdminCall(.describeShareGroupOffsets) { _ = try await $0.shareOffsets(of: "g") },
        AdminCall(.alterShareGroupOffsets) {
            try check(await $0.setShareOffsets(of: "g", to: [partition: .zero]).values)
        },
        AdminCall(.resendShareRecords) {
            _ = try await $0.resend(.resendKept, of: "g", in: partition)
        },
        AdminCall(.deleteShareGroupOffsets) {
            try await $0.deleteShareOffsets(of: "g", topic: "t")
        },
    ]

    private static let transactions = [
        AdminCall(.listTransactions) { try check(await $0.listTransactions().failures) },
        AdminCall(.describeTransactions) {
            try check(await $0.describe(transactions: ["x"]).values)
        },
        AdminCall(.initProducerId) { try await $0.abort(transaction: "x", timeout: 1000) },
        AdminCall(.describeProducers) {
            try check(await $0.hangingTransactions(in: [partition]).failures)
        },
        AdminCall(.writeTxnMarkers) {
            try await $0.abort(
                HangingTransaction(
                    partition: partition, producer: ProducerID(7), epoch: ProducerEpoch(0),
                    coordinatorEpoch: 0, start: .zero, lastWrite: Timestamp(1)))
        },
    ]

    private static let access = [
        AdminCall(.describeAcls) { _ = try await $0.acls(matching: ACL()) },
        AdminCall(.createAcls) { try await $0.add([ACL()]) },
        AdminCall(.deleteAcls) { _ = try await $0.removeACLs(matching: [ACL()]) },
        AdminCall(.describeClientQuotas) { _ = try await $0.quotas(of: [:]) },
        AdminCall(.alterClientQuotas) { try await $0.alterQuotas(of: ["user": "u"], []) },
        AdminCall(.describeUserScramCredentials) { _ = try await $0.credentials() },
        AdminCall(.alterUserScramCredentials) {
            try await $0.delete(UserCredential(user: "u", mechanism: .sha256, iterations: 4096))
        },
    ]

    private static let nodes = [
        AdminCall(.describeCluster) { _ = try await $0.brokers() },
        AdminCall(.describeClientLoad) { try check(await $0.clientLoads().failures) },
        AdminCall(.describeLogDirs) { try check(await $0.logDirectories().failures) },
        AdminCall(.listConfigResources) { _ = try await $0.clientMetricsSubscriptions() },
        AdminCall(.manageArchive) { try check(await $0.archiveReports().failures) },
        AdminCall(.manageStandby) { _ = try await $0.manageStandby(.describe) },
        AdminCall(.verifyArchive, answers: [.requestTimedOut]) {
            _ = try await $0.verifyArchive(VerifyArchiveRequest(), at: BrokerID(1))
        },
        AdminCall(.describeQuorum) { _ = try await $0.quorum() },
        AdminCall(.unregisterBroker) { try await $0.unregister(BrokerID(2)) },
        AdminCall(.removeRaftVoter) { try await $0.removeVoter(BrokerID(2)) },
        AdminCall(.addRaftVoter, answers: [.duplicateVoter]) {
            if let address = ControllerAddress("3@other:9093") { try await $0.addVoter(address) }
        },
        AdminCall(.updateFeatures) {
            try await $0.update(FeatureUpdate([("share.version", 1)], .upgrade, isTrial: false))
        },
    ]
}
