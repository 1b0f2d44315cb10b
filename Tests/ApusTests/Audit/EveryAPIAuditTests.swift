internal import ApusAudit
internal import ApusBrokerHarness
internal import ApusClient
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol
internal import Testing

@testable internal import apus

@Suite("Every administrative API leaves one audit event") struct EveryAPIAuditTests {
    /// Beside those that describe or list.
    private static let routine = """
        Produce Fetch Metadata ApiVersions SaslHandshake SaslAuthenticate FindCoordinator OffsetFetch OffsetForLeaderEpoch \
        JoinGroup SyncGroup Heartbeat LeaveGroup ConsumerGroupHeartbeat ShareGroupHeartbeat StreamsGroupHeartbeat \
        ShareFetch ShareAcknowledge InitProducerId AddPartitionsToTxn AddOffsetsToTxn TxnOffsetCommit EndTxn \
        InitializeShareGroupState ReadShareGroupState WriteShareGroupState DeleteShareGroupState \
        ReadShareGroupStateSummary StandbyTask KeeperTask HoldWrites ConfirmTransactions WriteAuditEvents
        """.split(separator: " ").map(String.init)

    /// One connection, and what its requests should have left.
    private final class Script {
        let cluster: Cluster
        var expected: [String] = []

        init(_ cluster: Cluster) { self.cluster = cluster }

        @discardableResult
        func ask<Request: RequestMessage>(_ request: Request) async throws -> Request.Response {
            try await cluster.call(request, at: BrokerID(1), for: ObjectIdentifier(self))
        }

        /// - Parameter changes: the `text` of each.
        func send<Request: RequestMessage>(
            _: Request.Type, _ changes: String..., fill: (inout Request) -> Void
        ) async throws {
            var request = Request()
            fill(&request)
            try await ask(request)
            expected.append("\(Request.apiKey): \(changes.joined(separator: "; "))")
        }
    }

    private static func text(of change: AuditChange) -> String {
        let parts: [String?] = [
            change.action, change.type, change.name, change.topic, change.partition.map { "\($0)" },
            change.key,
            change.from.map { "from \($0)" }, change.to.map { "to \($0)" }, change.error,
        ]
        return parts.compactMap { $0 }.joined(separator: " ")
    }

    @Test("each has exactly one, which says what changed, and nothing else has any")
    func everyAPI() async throws {
        let bucket = try Place()
        let desk = try Desk.secure([Desk.auditTopic, "remote.storage.url=file://\(bucket.path)"])
        defer { withExtendedLifetime(bucket) { desk.broker.stop() } }
        // Records, members and their commits leave no event, and make the coordinator ready.
        await desk("produce events", input: "one\ntwo\n")
        await desk("consume events --group billing")
        let script = Script(try Cluster.of(desk.broker))
        let topicID = try await script.cluster.describe(topics: ["events"]).topic("events").id

        try await changeTopics(script)
        try await changeGroups(script, topicID)
        try await changeAccess(script)
        try await changeCluster(script)
        try await script.ask(
            CreateTopicsRequest.with {
                $0.topics = [
                    .with { ($0.name, $0.numPartitions, $0.replicationFactor) = ("dry-run", 1, 1) }
                ]
                $0.validateOnly = true
            })
        try await script.ask(ManageArchiveRequest())
        try await script.ask(ManageStandbyRequest())
        let versions = try await script.ask(
            ApiVersionsRequest.with {
                ($0.clientSoftwareName, $0.clientSoftwareVersion) = ("test", "1")
            })
        await script.cluster.close()

        let events = try await desk.auditEvents()
        let found = events.map {
            "\($0.request ?? ""): \($0.changes.map(Self.text).joined(separator: "; "))"
        }
        #expect(found.count == script.expected.count)
        for (one, expected) in zip(found, script.expected) { #expect(one == expected) }
        #expect(
            events.allSatisfy {
                $0.client.principal == "User:ANONYMOUS" && $0.client.address == "127.0.0.1"
            })
        let changing = versions.apiKeys.map { "\(APIKey(rawValue: $0.apiKey))" }.filter {
            !$0.contains("Describe") && !$0.hasPrefix("List") && !Self.routine.contains($0)
        }
        #expect(events.compactMap(\.request).sorted() == changing.sorted())
    }

    private func changeTopics(_ script: Script) async throws {
        try await script.send(
            CreateTopicsRequest.self, "create topic orders partitions to 1",
            "set topic orders segment.ms to 70000"
        ) {
            $0.topics = [
                .with {
                    ($0.name, $0.numPartitions, $0.replicationFactor) = ("orders", 1, 1)
                    $0.configs = [.with { ($0.name, $0.value) = ("segment.ms", "70000") }]
                }
            ]
        }
        try await script.send(
            CreatePartitionsRequest.self, "set topic orders partitions from 1 to 2"
        ) {
            $0.topics = [.with { ($0.name, $0.count, $0.assignments) = ("orders", 2, nil) }]
            $0.timeoutMs = 60_000
        }
        try await script.send(
            IncrementalAlterConfigsRequest.self, "set topic orders segment.ms from 70000 to 80000"
        ) {
            $0.resources = [
                .with {
                    ($0.resourceType, $0.resourceName) = (2, "orders")
                    $0.configs = [.with { ($0.name, $0.value) = ("segment.ms", "80000") }]
                }
            ]
        }
        try await script.send(AlterConfigsRequest.self, "set broker 1 log.retention.ms to 90000000")
        {
            $0.resources = [
                .with {
                    ($0.resourceType, $0.resourceName) = (4, "1")
                    $0.configs = [.with { ($0.name, $0.value) = ("log.retention.ms", "90000000") }]
                }
            ]
        }
        try await script.send(
            DeleteRecordsRequest.self, "delete-records topic events 0 start offset to 1"
        ) {
            $0.topics = [.with { ($0.name, $0.partitions) = ("events", [.with { $0.offset = 1 }]) }]
            $0.timeoutMs = 60_000
        }
        try await script.send(
            ElectLeadersRequest.self,
            "elect-preferred topic orders 0 leader from 1 ELECTION_NOT_NEEDED"
        ) {
            $0.topicPartitions = [.with { ($0.topic, $0.partitions) = ("orders", [0]) }]
        }
        try await script.send(
            AlterPartitionReassignmentsRequest.self,
            "reassign topic orders 0 replicas from 1 to 7 INVALID_REPLICA_ASSIGNMENT"
        ) {
            $0.topics = [
                .with { ($0.name, $0.partitions) = ("orders", [.with { $0.replicas = [7] }]) }
            ]
        }
        try await script.send(
            AlterReplicaLogDirsRequest.self,
            "move topic orders 0 directory to /nowhere LOG_DIR_NOT_FOUND"
        ) {
            $0.dirs = [
                .with {
                    ($0.path, $0.topics) = (
                        "/nowhere", [.with { ($0.name, $0.partitions) = ("orders", [0]) }]
                    )
                }
            ]
        }
        try await script.send(
            WriteTxnMarkersRequest.self,
            "abort-transaction producer 7 missing 0 UNKNOWN_TOPIC_OR_PARTITION"
        ) {
            $0.markers = [
                .with {
                    ($0.producerId, $0.topics) = (
                        7, [.with { ($0.name, $0.partitionIndexes) = ("missing", [0]) }]
                    )
                }
            ]
        }
        let id = try await script.cluster.describe(topics: ["orders"]).topic("orders").id
        try await script.send(DeleteTopicsRequest.self, "delete topic orders") {
            $0.topics = [.with { $0.topicId = id }]
            $0.timeoutMs = 60_000
        }
    }

    private func changeGroups(_ script: Script, _ topicID: UUID128) async throws {
        var commit = OffsetCommitRequest()
        commit.groupId = "billing"
        commit.topics = [
            .with {
                ($0.name, $0.topicId, $0.partitions) = (
                    "events", topicID, [.with { $0.committedOffset = 1 }]
                )
            }
        ]
        try await script.send(
            OffsetCommitRequest.self, "set-offset group billing events 0 from 2 to 1"
        ) {
            $0 = commit
        }
        // A consumer without membership keeps committing.
        try await script.ask(commit)
        try await script.send(OffsetDeleteRequest.self, "delete-offset group billing events 0") {
            ($0.groupId, $0.topics) = (
                "billing", [.with { ($0.name, $0.partitions) = ("events", [.init()]) }]
            )
        }
        try await script.send(
            AlterShareGroupOffsetsRequest.self, "set-offset group jobs events 0 to 2"
        ) {
            $0.groupId = "jobs"
            $0.topics = [
                .with { ($0.topicName, $0.partitions) = ("events", [.with { $0.startOffset = 2 }]) }
            ]
        }
        try await script.send(
            ResendShareRecordsRequest.self, "resend-records group jobs events 0 count to 0"
        ) {
            ($0.groupId, $0.topic) = ("jobs", "events")
        }
        try await script.send(
            DeleteShareGroupOffsetsRequest.self, "delete-offset group jobs events"
        ) {
            ($0.groupId, $0.topics) = ("jobs", [.with { $0.topicName = "events" }])
        }
        try await script.send(
            DeleteGroupsRequest.self, "delete group jobs", "delete group nobody GROUP_ID_NOT_FOUND"
        ) {
            $0.groupsNames = ["jobs", "nobody"]
        }
    }

    private func changeAccess(_ script: Script) async throws {
        try await script.send(
            CreateAclsRequest.self, "add-acl topic * literal to allow all for User:bob from *"
        ) {
            $0.creations = [
                .with {
                    ($0.resourceType, $0.resourceName, $0.principal, $0.host) = (
                        2, "*", "User:bob", "*"
                    )
                    ($0.operation, $0.permissionType) = (2, 3)
                }
            ]
        }
        try await script.send(
            DeleteAclsRequest.self, "remove-acl topic * literal from allow all for User:bob from *"
        ) {
            $0.filters = [
                .with {
                    ($0.resourceTypeFilter, $0.patternTypeFilter, $0.operation, $0.permissionType) =
                        (1, 1, 1, 1)
                    ($0.resourceNameFilter, $0.principalFilter, $0.hostFilter) = (nil, nil, nil)
                }
            ]
        }
        try await script.send(
            AlterUserScramCredentialsRequest.self,
            "set-password user alice SCRAM-SHA-256 to [hidden]"
        ) {
            $0.upsertions = [
                .with {
                    ($0.name, $0.mechanism, $0.iterations) = ("alice", 1, 4096)
                    ($0.salt, $0.saltedPassword) = (
                        Bytes("salt"), Bytes(String(repeating: "p", count: 32))
                    )
                }
            ]
        }
        try await script.send(
            AlterClientQuotasRequest.self, "set quota user=alice producer_byte_rate to 1024"
        ) {
            $0.entries = [
                .with {
                    $0.entity = [.with { ($0.entityType, $0.entityName) = ("user", "alice") }]
                    $0.ops = [.with { ($0.key, $0.value) = ("producer_byte_rate", 1024) }]
                }
            ]
        }
    }

    private func changeCluster(_ script: Script) async throws {
        try await script.send(
            UpdateFeaturesRequest.self,
            "set feature other.version from 0 to 1 INVALID_UPDATE_VERSION"
        ) {
            $0.featureUpdates = [.with { ($0.feature, $0.maxVersionLevel) = ("other.version", 1) }]
        }
        try await script.send(
            UnregisterBrokerRequest.self, "unregister broker 7 BROKER_ID_NOT_REGISTERED"
        ) { $0.brokerId = 7 }
        try await script.send(
            UnregisterControllerRequest.self, "unregister controller 7 UNSUPPORTED_VERSION"
        ) {
            $0.controllerId = 7
        }
        try await script.send(AddRaftVoterRequest.self, "add-voter controller 7 INVALID_REQUEST") {
            ($0.clusterId, $0.voterId) = (nil, 7)
        }
        try await script.send(
            RemoveRaftVoterRequest.self, "remove-voter controller 7 INVALID_REQUEST"
        ) {
            ($0.clusterId, $0.voterId) = (nil, 7)
        }
        try await script.send(ManageArchiveRequest.self, "restore archive TOPIC_ALREADY_EXISTS") {
            ($0.command, $0.timeoutMs) = (ArchiveCommand.restore.rawValue, 60_000)
        }
        try await script.send(
            VerifyArchiveRequest.self, "skip-lost topic missing 0 NOT_LEADER_OR_FOLLOWER"
        ) {
            ($0.action, $0.topic, $0.timeoutMs) = (
                VerifyAction.skipLost.rawValue, "missing", 60_000
            )
        }
        try await script.send(ManageStandbyRequest.self, "promote standby INVALID_REQUEST") {
            $0.command = StandbyCommand.promote.rawValue
        }
    }
}
