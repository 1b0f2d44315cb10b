package import ApusCoordination
internal import ApusMetadata
internal import ApusNetworking
package import ApusPrimitives
package import ApusSettings
internal import ApusWireProtocol

/// What is served on the listeners for controllers and brokers of the quorum.
package enum ControllerRoutes {
    package static func router(
        quorum: QuorumDriver, feed: MetadataFeed, controller: ControllerDriver, clusterID: String,
        configuration: BrokerConfiguration, access: AccessGuard?, audit: RequestAudit?,
        log: any LogSink
    ) -> RequestRouter {
        let founders = quorum.log.founders
        func quorumRoute<Request: QuorumMessage>(_: Request.Type) -> Route {
            Route(QuorumHandler<Request>(quorum: quorum, clusterID: clusterID))
        }
        func controllerRoute<Request: ControllerRequest & GuardedRequest>(_: Request.Type) -> Route
        {
            Route(ControllerHandler<Request>(controller: controller))
        }
        func adminRoute<Request: ControllerRequest & GuardedRequest>(_: Request.Type) -> Route {
            Route(ControllerHandler<Request>(controller: controller) { _ in true })
        }
        let routes = [
            quorumRoute(VoteRequest.self), quorumRoute(BeginQuorumEpochRequest.self),
            quorumRoute(EndQuorumEpochRequest.self), quorumRoute(FetchRequest.self),
            quorumRoute(FetchSnapshotRequest.self), quorumRoute(AddRaftVoterRequest.self),
            quorumRoute(RemoveRaftVoterRequest.self), quorumRoute(UpdateRaftVoterRequest.self),
            Route(DescribeQuorumHandler(quorum: quorum, peers: nil)),
            Route(DescribeControllersHandler(quorum: quorum, image: { feed.image })),
            Route(
                FindClusterHandler { _, reply in
                    quorum.loop.execute { reply(.cluster(quorum.cluster(foundedBy: founders))) }
                }),
            controllerRoute(BrokerRegistrationRequest.self),
            controllerRoute(BrokerHeartbeatRequest.self),
            controllerRoute(AllocateProducerIdsRequest.self),
            controllerRoute(AssignReplicasToDirsRequest.self),
            controllerRoute(AlterPartitionRequest.self),
            controllerRoute(AlterArchivesRequest.self),
            controllerRoute(ControllerRegistrationRequest.self),
            controllerRoute(UpdateFeaturesRequest.self),
            controllerRoute(AlterArchiveFolderRequest.self),
            controllerRoute(AlterStandbyRequest.self),
            Route(
                ControllerHandler<CreateTopicsRequest>(controller: controller) { request in
                    !request.topics.allSatisfy { TopicName.isInternal($0.name) }
                }),
            adminRoute(DeleteTopicsRequest.self),
            adminRoute(CreatePartitionsRequest.self), adminRoute(AlterConfigsRequest.self),
            adminRoute(UnregisterBrokerRequest.self), adminRoute(ElectLeadersRequest.self),
            adminRoute(UnregisterControllerRequest.self),
            adminRoute(AlterPartitionReassignmentsRequest.self),
            adminRoute(ListPartitionReassignmentsRequest.self),
            adminRoute(AlterUserScramCredentialsRequest.self),
            adminRoute(AlterClientQuotasRequest.self),
            Route(EnvelopeHandler(controller: controller, quorum: quorum, clusterID: clusterID)),
        ]
        let rules = Route.ofAccessRules(controller, isGuarded: access != nil) { feed.image }
        let settings = Route.ofSettings(of: configuration, controller, log) { feed.image }
        return router(
            routes + rules + settings, image: { feed.image }, access: access, audit: audit, log: log
        )
    }

    /// For a controller that has no cluster yet.
    package static func router(
        founder: ClusterFounder, access: AccessGuard?, log: any LogSink
    ) -> RequestRouter {
        let nothing = MetadataImage(clusterID: "")
        let route = Route(FindClusterHandler { founder.answer($0, $1) })
        return router([route], image: { nothing }, access: access, log: log)
    }

    /// Serves the routes, and what comes before any request: versions and logins.
    static func router(
        _ routes: [Route], image: @escaping @Sendable () -> MetadataImage, access: AccessGuard?,
        audit: RequestAudit? = nil, log: any LogSink
    ) -> RequestRouter {
        let routes =
            routes + [
                Route(UnexpectedLoginHandler<SaslHandshakeRequest>()),
                Route(UnexpectedLoginHandler<SaslAuthenticateRequest>()),
            ]
        let announced = RequestRouter.announced(routes, and: ApiVersionsHandler.self)
        let versions = Route(ApiVersionsHandler(image: image, announced: announced))
        return RequestRouter(
            routes + [versions], announced: announced, log: log,
            rules: AnswerRules(access: access, audit: audit, peerLog: RateLimitedLog(log)))
    }
}
