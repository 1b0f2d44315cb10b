package import ApusCoordination
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
package import ApusSettings

// What the quorum and the controller are given of a node's settings.
extension BrokerConfiguration {
    func quorumSettings(
        _ replica: QuorumReplica, _ endpoints: [QuorumVoter.Endpoint], startTime: Timestamp
    ) -> QuorumSettings {
        let values = layers.values
        var settings = QuorumSettings(
            replica: replica, endpoints: endpoints, isController: quorum.isController)
        settings.joinsByItself = quorum.joinsByItself
        if zooKeeper != nil, !isSet("controller.quorum.auto.join.enable") {
            (settings.joinsByItself, settings.joinLimit) = (true, ZooKeeperConfiguration.voterLimit)
        }
        settings.startTime = startTime
        settings.sendsKeepAlives = sendsKeepAlives
        settings.electionTimeout = values.int64("controller.quorum.election.timeout.ms")
        settings.fetchTimeout = values.int64("controller.quorum.fetch.timeout.ms")
        settings.maxElectionBackoff = values.int64("controller.quorum.election.backoff.max.ms")
        settings.requestTimeout = values.int64("controller.quorum.request.timeout.ms")
        settings.retryBackoff = values.int64("controller.quorum.retry.backoff.ms")
        return settings
    }

    /// Whether this node is a broker that lets the controller act on its silence.
    var sendsKeepAlives: Bool { roles.contains(.broker) && silenceTimeout != nil }

    /// nil if only the end of its session moves a silent broker's partitions.
    private var silenceTimeout: Int64? {
        let name = "broker.silence.timeout.ms"
        // An operator who has chosen a session timeout has said how long to wait for a broker.
        guard canHavePeers, isSet(name) || !isSet("broker.session.timeout.ms") else { return nil }
        return layers.values.int64(name)
    }

    /// Seconds without a controller after which a broker may have been replaced.
    var cutOffSeconds: Int {
        Self.seconds(silenceTimeout ?? layers.values.int64("broker.session.timeout.ms"))
    }

    /// Seconds for which a leader's commits wait for a follower that sends no Fetch.
    var followerSilenceSeconds: Int {
        let lag = replicaLagMilliseconds
        if isSet("replica.lag.time.max.ms") { return Self.seconds(lag) }
        // By then the controller has dealt with a follower that hangs.
        let wait =
            silenceTimeout.map { 3 * $0 } ?? layers.values.int64("broker.session.timeout.ms") + 2000
        return Self.seconds(min(wait, lag))
    }

    /// Rounded up, and at least 2, because a healthy peer may need up to a second.
    private static func seconds(_ milliseconds: Int64) -> Int {
        max(Int((milliseconds - 1) / 1000 + 1), 2)
    }

    var controllerIntervals: ControllerIntervals {
        let values = layers.values
        let noOpInterval = values.int64("metadata.max.idle.interval.ms")
        return ControllerIntervals(
            session: values.int64("broker.session.timeout.ms"), silence: silenceTimeout,
            rebalance: values.bool("auto.leader.rebalance.enable")
                ? min(values.int64("leader.imbalance.check.interval.seconds"), 1 << 40) * 1000
                : nil,
            noOp: noOpInterval == 0 ? nil : noOpInterval)
    }

    package var metadataSegments: MetadataSegments {
        let values = layers.values
        return MetadataSegments(
            bytes: values.optionalInt64("internal.metadata.log.segment.bytes").map { Int($0) }
                ?? values.int("metadata.log.segment.bytes"),
            milliseconds: values.int64("metadata.log.segment.ms"))
    }

    var snapshotSettings: SnapshotSettings {
        let values = layers.values
        return SnapshotSettings(
            bytesBetween: values.int64("metadata.log.max.record.bytes.between.snapshots"),
            interval: values.int64("metadata.log.max.snapshot.interval.ms"),
            retentionBytes: values.int64("metadata.max.retention.bytes"),
            retentionMilliseconds: values.int64("metadata.max.retention.ms"))
    }
}

extension QuorumConfiguration {
    /// Who may know this node's cluster, or may found one with it.
    func namedControllers(
        than own: BrokerID
    ) -> [(controller: NamedController, endpoint: Endpoint)] {
        var found: [(controller: NamedController, endpoint: Endpoint)] = []
        for voter in namedVoters where voter.id != own {
            guard let address = voter.endpoints.first else { continue }
            let endpoint = Endpoint(host: address.host, port: address.port)
            found.append((NamedController(address: "\(endpoint)", id: voter.id), endpoint))
        }
        for server in otherServers where !found.contains(where: { $0.endpoint == server }) {
            found.append((NamedController(address: "\(server)", id: nil), server))
        }
        return found
    }
}
