package import ApusCoordination
internal import ApusMetadata
package import ApusNetworking
package import ApusPrimitives
package import ApusReplication
package import ApusSettings
internal import ApusWireProtocol

/// What is served on a broker's listeners.
package enum BrokerRoutes {
    /// The handlers, whose list is what ApiVersions announces: in one router for each loop. Each has its own
    /// rules and handlers of Produce and Fetch, because loops slow each other down by counting references to one object.
    package static func routers(
        _ configuration: BrokerConfiguration, view: CurrentView, controller: ControllerChannel,
        quorum: QuorumDriver, peers: QuorumPeers,
        coordinators: Coordinators, storage: Storage, brokerEpoch: BrokerEpoch,
        longPolls: LongPolls, damage: DamageWatch, checks: ReadChecks, moves: ReplicaMoves,
        meters: BrokerMeters?, loops: [any EventLoop],
        shares: ShareLeader, certificates: Certificates, contentLimit: Int, rules: AnswerRules,
        archive: (any ArchiveAdministration)?, standby: any StandbyAdministration,
        standbyTasks: StandbyTasks
    ) -> [RequestRouter] {
        let world = storage.world
        let leader = QuorumLeader(
            quorum: quorum, peers: peers, clusterID: storage.clusterID)
        let producerIDs = ProducerIDs(
            controller: controller, broker: configuration.nodeID, brokerEpoch: brokerEpoch
        ) { view.now.image.lowestProducerID }
        let topicCreation = coordinators.topicCreation
        let suspect: @Sendable (Partition, Offset) -> Void = { damage.suspect($0, at: $1) }
        let sessions = FetchSessions(
            limit: configuration.fetchSessionSlots, loops: loops.count, suspect: suspect)
        let followers = FollowerSessions(
            view: view, longPolls: longPolls, world: world, limit: configuration.fetchSessionSlots,
            maxBytes: configuration.fetchMaxBytes, checks: checks, loops: loops, suspect: suspect)
        let recordRoutes = loops.indices.map { number in
            [
                ProduceHandler(
                    view: view, world: world, contentLimit: contentLimit,
                    verifier: coordinators.verifier
                ).route,
                Route(
                    hot: FetchHandler(
                        view: view, sessions: sessions, followers: followers, longPolls: longPolls,
                        world: world, maxBytes: configuration.fetchMaxBytes, checks: checks,
                        loopNumber: number)),
            ]
        }
        let report = TroubleReport(
            storage: storage, liveness: view.liveness, groups: coordinators.groups,
            archive: archive,
            standby: standby
        ) {
            certificates.ends
        }
        let clients = meters?.clients ?? ClientLoads(loops: loops, clock: world.clock)
        let clientRoutes = [
            Route(
                hot: ShareFetchHandler(
                    shares: shares, longPolls: longPolls, maxBytes: configuration.fetchMaxBytes)),
            Route(ShareAcknowledgeHandler(shares: shares)),
            Route(ListOffsetsHandler(view: view, storage: storage, background: world.background)),
            Route(
                MetadataHandler(
                    view: view, topicCreation: topicCreation,
                    allowsAutoCreation: configuration.autoCreateTopics)),
            Route(
                FindCoordinatorHandler(
                    view: view, coordinators: coordinators, topicCreation: topicCreation)),
            controller.route(CreateTopicsRequest.self),
            Route(DeleteTopicsHandler(controller: controller, open: coordinators.openTransactions)),
            Route(DeleteRecordsHandler(view: view, background: world.background)),
            Route(OffsetForLeaderEpochHandler(view: view)),
            controller.route(AlterConfigsRequest.self),
            Route(AlterReplicaLogDirsHandler(moves: moves)),
            Route(
                DescribeLogDirsHandler(view: view, storage: storage, moves: moves, report: report)),
            controller.route(CreatePartitionsRequest.self),
            controller.route(ElectLeadersRequest.self),
            controller.route(AlterPartitionReassignmentsRequest.self),
            controller.route(ListPartitionReassignmentsRequest.self),
            Route(DescribeQuorumHandler(quorum: quorum, peers: peers)),
            Route(VoterChangeHandler<AddRaftVoterRequest>(leader: leader)),
            Route(VoterChangeHandler<RemoveRaftVoterRequest>(leader: leader)),
            Route(DescribeClusterHandler(view: view)),
            Route(DescribeClientLoadHandler(clients: clients, background: world.background)),
            Route(DescribeProducersHandler(view: view)),
            Route(HoldWritesHandler(view: view)),
            Route(WriteAuditEventsHandler(topic: AuditAppend(view: view, world: world))),
            Route(ManageStandbyHandler(standby: standby, view: view)),
            Route(StandbyTaskHandler(work: standbyTasks.local, standby: standby)),
            Route(ShareStateHandler<InitializeShareGroupStateRequest>(shards: coordinators.shares)),
            Route(ShareStateHandler<ReadShareGroupStateRequest>(shards: coordinators.shares)),
            Route(ShareStateHandler<WriteShareGroupStateRequest>(shards: coordinators.shares)),
            Route(ShareStateHandler<DeleteShareGroupStateRequest>(shards: coordinators.shares)),
            Route(ShareStateSummaryHandler(shards: coordinators.shares, view: view)),
            controller.route(UnregisterBrokerRequest.self),
            controller.route(UnregisterControllerRequest.self),
            controller.route(UpdateFeaturesRequest.self),
            Route(ListConfigResourcesHandler(view: view)),
            Route(
                DescribeTopicPartitionsHandler(
                    view: view, partitionLimit: configuration.maxDescribedPartitions)),
        ]
        let routes =
            clientRoutes + securityRoutes(controller, view, isGuarded: rules.access != nil)
            + Route.ofSettings(of: configuration, controller, world.log) { view.now.image }
            + groupRoutes(coordinators, shares, view) + archiveRoutes(archive, coordinators, view)
            + transactionRoutes(coordinators, view, producerIDs, topicCreation, world.background)
        let announced = RequestRouter.announced(
            recordRoutes[0] + routes, and: ApiVersionsHandler.self)
        let versions = Route(
            ApiVersionsHandler(
                image: { view.now.image },
                kraftVersion: { quorum.kraftVersion },
                broker: (world.clock, view.liveness), announced: announced))
        return loops.indices.map { number in
            RequestRouter(
                recordRoutes[number] + routes + [versions], announced: announced, log: world.log,
                rules: AnswerRules(rules, counting: clients.ledgers[number]),
                meters: meters?.byLoop[number]
            ) {
                shares.connectionClosed($0)
                sessions.connectionClosed($0, onLoop: number)
            }
        }
    }

    private static func archiveRoutes(
        _ archive: (any ArchiveAdministration)?, _ coordinators: Coordinators, _ view: CurrentView
    ) -> [Route] {
        guard let archive else { return [] }
        return [
            Route(ManageArchiveHandler(archive: archive)),
            Route(VerifyArchiveHandler(archive: archive)),
            Route(KeeperTaskHandler(view: view, coordinators: coordinators)),
        ]
    }

    private static func securityRoutes(
        _ controller: any ControllerAccess, _ view: CurrentView, isGuarded: Bool
    ) -> [Route] {
        [
            Route(UnexpectedLoginHandler<SaslHandshakeRequest>()),
            Route(UnexpectedLoginHandler<SaslAuthenticateRequest>()),
            Route(DescribeUserScramCredentialsHandler(view: view)),
            controller.route(AlterUserScramCredentialsRequest.self),
            Route(DescribeClientQuotasHandler(view: view)),
            controller.route(AlterClientQuotasRequest.self),
        ] + Route.ofAccessRules(controller, isGuarded: isGuarded) { view.now.image }
    }

    private static func transactionRoutes(
        _ coordinators: Coordinators, _ view: CurrentView, _ producerIDs: ProducerIDs,
        _ topicCreation: TopicCreation, _ background: any BackgroundWork
    ) -> [Route] {
        let transactions = coordinators.transactions
        return [
            Route(InitProducerIdHandler(producerIDs: producerIDs, transactions: transactions)),
            Route(hot: AddPartitionsToTxnHandler(view: view, transactions: transactions)),
            Route(
                AddOffsetsToTxnHandler(
                    view: view, groups: coordinators.groups, transactions: transactions,
                    topicCreation: topicCreation)),
            Route(
                hot: EndTxnHandler(
                    transactions: transactions, producerIDs: producerIDs,
                    hold: coordinators.commitHold)),
            Route(WriteTxnMarkersHandler(writer: coordinators.markerWriter)),
            Route(ConfirmTransactionsHandler(confirmations: .init(transactions: transactions))),
            Route(DescribeTransactionsHandler(transactions: transactions)),
            Route(ListTransactionsHandler(transactions: transactions, background: background)),
            Route(
                TxnOffsetCommitHandler(
                    view: view, groups: coordinators.groups, verifier: coordinators.verifier)),
        ]
    }

    private static func groupRoutes(
        _ coordinators: Coordinators, _ shares: ShareLeader, _ view: CurrentView
    ) -> [Route] {
        let groups = coordinators.groups
        return [
            Route(OffsetCommitHandler(groups: groups, view: view)),
            Route(OffsetFetchHandler(groups: groups, view: view)),
            Route(JoinGroupHandler(groups: groups)),
            Route(HeartbeatHandler(groups: groups)),
            Route(LeaveGroupHandler(groups: groups)),
            Route(SyncGroupHandler(groups: groups)),
            Route(DescribeGroupsHandler(groups: groups)),
            Route(ListGroupsHandler(groups: groups, shares: shares)),
            Route(DeleteGroupsHandler(groups: groups)),
            Route(OffsetDeleteHandler(groups: groups, view: view)),
            Route(ConsumerGroupHeartbeatHandler(groups: groups, view: view)),
            Route(ConsumerGroupDescribeHandler(groups: groups)),
            Route(ShareGroupHeartbeatHandler(groups: groups, view: view)),
            Route(ShareGroupDescribeHandler(groups: groups, view: view)),
            Route(
                DescribeShareGroupOffsetsHandler(
                    groups: groups, states: coordinators.shareStates,
                    latestOffsets: coordinators.latestOffsets, view: view)),
            Route(AlterShareGroupOffsetsHandler(groups: groups, view: view)),
            Route(DeleteShareGroupOffsetsHandler(groups: groups, view: view)),
            Route(ResendShareRecordsHandler(shares: shares)),
            Route(
                StreamsGroupHeartbeatHandler(
                    groups: groups, topics: coordinators.streamsTopics, view: view)),
            Route(StreamsGroupDescribeHandler(groups: groups, view: view)),
        ]
    }
}
